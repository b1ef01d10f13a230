package io.quorate;

import io.quorate.internal.Jni;
import java.util.Optional;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * How an adapter's attempt ended.
 *
 * @param report its outcome
 * @param status the response's HTTP status or gRPC code; -1 without a response
 * @param marked whether the response has the header or trailer {@link #REFUSED_HEADER}
 */
public record Verdict(Report report, int status, boolean marked) {
  /** Marks the rejection of a caller or key, as opposed to overload. */
  public static final String REFUSED_HEADER = "quorate-refused";

  private static final String PUSHBACK = "grpc-retry-pushback-ms";

  /** The verdict on an attempt that got no response. */
  public static Verdict of(Outcome outcome) {
    return new Verdict(new Report(outcome, Optional.empty()), -1, false);
  }

  /** The verdict on an HTTP response with these headers. */
  public static Verdict ofHttp(int status, Function<String, @Nullable String> header) {
    Report report = Report.ofHttp(status, header.apply("retry-after"));
    return new Verdict(report, status, header.apply(REFUSED_HEADER) != null);
  }

  /** The verdict on a gRPC call with this status and these trailers. */
  public static Verdict ofGrpc(
      int code, @Nullable String message, Function<String, @Nullable String> trailer) {
    Report report = Report.ofGrpc(code, message, trailer.apply(PUSHBACK));
    return new Verdict(report, code, trailer.apply(REFUSED_HEADER) != null);
  }

  /** Whether the trailers of a gRPC call forbid a retry. */
  public static boolean forbidsGrpcRetry(int code, Function<String, @Nullable String> trailer) {
    return Jni.grpcForbidsRetry(code, trailer.apply(PUSHBACK));
  }
}
