package io.quorate;

import static java.util.Objects.requireNonNullElse;

import io.quorate.internal.Jni;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** Reads and changes the text of a W3C {@code baggage} header. A null header is an empty one. */
public final class Baggage {
  private Baggage() {}

  /** The lane in a header. */
  public static Optional<String> laneOf(@Nullable String baggage) {
    return Optional.ofNullable(baggage).map(Jni::laneOf);
  }

  /** The header with this lane, or without one if it is null or empty. Its other members stay. */
  public static String withLane(@Nullable String baggage, @Nullable String lane) {
    return Jni.withLane(requireNonNullElse(baggage, ""), "".equals(lane) ? null : lane);
  }

  /** The members of two headers, within the W3C's limits; those of {@code own} win. */
  public static String merge(@Nullable String own, @Nullable String inherited) {
    return Jni.mergeBaggage(requireNonNullElse(own, ""), requireNonNullElse(inherited, ""));
  }
}
