package io.quorate.internal;

import java.nio.charset.StandardCharsets;
import org.jspecify.annotations.Nullable;

/**
 * The calls that a program makes for each request. They use JNI, because a call through the
 * generated code costs microseconds. Not part of the API.
 */
public final class Jni {
  static {
    NativeLibrary.load();
  }

  private Jni() {}

  /**
   * Picks an instance and returns a ticket for {@link #report}.
   *
   * @param target the number of a {@link RawService} or a {@link RawClient}
   * @param call from {@link CallBytes}; it names the service if the target is a client
   */
  public static long pick(long target, byte @Nullable [] call) throws NativeException {
    return checked(nativePick(target, call));
  }

  /** A number that is equal for unreported picks with the same {@code describePick}. */
  public static native long choice(long ticket);

  /** Reports a pick, once. Times are nanoseconds, or -1 for none. */
  public static native void report(long ticket, int outcome, long latency, long retryAfter);

  /** Returns {@code ticket << 1 | audited}, or 0 while the policy is not known. */
  public static long tryAdmit(long client, byte[] call) throws NativeException {
    return checked(nativeTryAdmit(client, call));
  }

  /** Ends an admitted call, once. */
  public static native void release(long ticket);

  /** Returns {@code (delay + 1) << 8 | outcome}. The delay is nanoseconds, or -1 for none. */
  public static long httpOutcome(int status, @Nullable String retryAfter) {
    return nativeHttpOutcome(status, utf8(retryAfter));
  }

  /** As {@link #httpOutcome}, for a gRPC status and its {@code grpc-retry-pushback-ms}. */
  public static long grpcOutcome(int code, @Nullable String pushback) {
    return nativeGrpcOutcome(code, utf8(pushback));
  }

  /** The lane in a {@code baggage} header. */
  public static @Nullable String laneOf(String baggage) {
    byte[] lane = nativeLaneOf(utf8(baggage));
    return lane == null ? null : text(lane);
  }

  /** A {@code baggage} header with its lane replaced, or removed if null or empty. */
  public static String withLane(String baggage, @Nullable String lane) {
    return text(nativeWithLane(utf8(baggage), utf8(lane)));
  }

  /** The members of two {@code baggage} headers. Those of {@code own} win. */
  public static String mergeBaggage(String own, String incoming) {
    return text(nativeMergeBaggage(utf8(own), utf8(incoming)));
  }

  /** The failure is thread-local. Nothing here blocks, so a virtual thread keeps its carrier. */
  private static long checked(long result) throws NativeException {
    if (result >= 0) {
      return result;
    }
    String[] fields = text(takeFailure()).split("\n", 6);
    long retryAfter = Long.parseLong(fields[4]);
    throw new NativeException.Failed(
        new RawFailure(
            fields[0],
            Integer.parseInt(fields[1]),
            fields[5],
            Boolean.parseBoolean(fields[2]),
            fields[3],
            retryAfter < 0 ? null : retryAfter));
  }

  private static byte @Nullable [] utf8(@Nullable String text) {
    return text == null ? null : text.getBytes(StandardCharsets.UTF_8);
  }

  private static String text(byte[] utf8) {
    return new String(utf8, StandardCharsets.UTF_8);
  }

  private static native byte[] takeFailure();

  private static native long nativePick(long target, byte @Nullable [] call);

  private static native long nativeTryAdmit(long client, byte[] call);

  private static native long nativeHttpOutcome(int status, byte @Nullable [] retryAfter);

  private static native long nativeGrpcOutcome(int code, byte @Nullable [] pushback);

  private static native byte @Nullable [] nativeLaneOf(byte[] baggage);

  private static native byte[] nativeWithLane(byte[] baggage, byte @Nullable [] lane);

  private static native byte[] nativeMergeBaggage(byte[] own, byte[] incoming);
}
