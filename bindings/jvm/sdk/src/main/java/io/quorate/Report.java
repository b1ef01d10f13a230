package io.quorate;

import io.quorate.internal.Jni;
import java.time.Duration;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * What a response means for the instance that sent it, by the same rules in every SDK.
 *
 * @param outcome the outcome to report
 * @param retryAfter how long an overloaded instance wants no calls
 */
public record Report(Outcome outcome, Optional<Duration> retryAfter) {
  /** The report for an HTTP status and the response's {@code Retry-After} header. */
  public static Report ofHttp(int status, @Nullable String retryAfter) {
    return decode(Jni.httpOutcome(status, retryAfter));
  }

  /**
   * The report for a gRPC status and the trailer {@code grpc-retry-pushback-ms}. A message over a
   * size limit is no overload.
   */
  public static Report ofGrpc(int code, @Nullable String message, @Nullable String pushback) {
    return decode(Jni.grpcOutcome(code, message, pushback));
  }

  private static Report decode(long encoded) {
    long nanos = (encoded >> 8) - 1;
    return new Report(
        Outcome.ofNumber((int) (encoded & 0xff)),
        nanos < 0 ? Optional.empty() : Optional.of(Duration.ofNanos(nanos)));
  }
}
