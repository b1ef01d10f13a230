package io.quorate.adapter;

import io.quorate.QuorateException;
import io.quorate.ResourceExhaustedException;
import io.quorate.Served;
import io.quorate.internal.QuorateKt;
import io.quorate.internal.RawRejection;
import java.time.Duration;
import java.util.Map;

/**
 * The response to a request that was not admitted. It shows the error only if the policy has
 * rejected the request. Any other is logged, because it may name the registry.
 *
 * @param status the HTTP status or gRPC code
 * @param headers the HTTP headers or gRPC trailers. A trailer whose name ends in {@code -bin} has
 *     its bytes as ASCII, before base64.
 * @param body the HTTP body or gRPC message
 */
public record Rejection(int status, Map<String, String> headers, String body) {
  /** The HTTP response for an admission's failure. */
  public static Rejection ofHttp(QuorateException failure) {
    return of(failure, false);
  }

  /** The gRPC status and trailers for an admission's failure. */
  public static Rejection ofGrpc(QuorateException failure) {
    return of(failure, true);
  }

  /**
   * The trailers of a refusal with this gRPC code, for a handler's response that is one. None
   * unless the code is that of a rejection.
   */
  public static Map<String, String> refusalTrailers(int code) {
    String mark = QuorateKt.refusalMark(code);
    return mark == null
        ? Map.of()
        : QuorateKt.rejection("resource_exhausted", "", null, mark, true).getHeaders();
  }

  /** Reports the request as ended with this response. */
  public void report(Served served) {
    served.respond(status, headers::containsKey).end();
  }

  private static Rejection of(QuorateException failure, boolean grpc) {
    Long retryAfter =
        failure instanceof ResourceExhaustedException limit
            ? limit.retryAfter().map(Duration::toNanos).orElse(null)
            : null;
    RawRejection raw =
        QuorateKt.rejection(
            failure.code().toString(),
            String.valueOf(failure.getMessage()),
            retryAfter,
            failure.refused().orElse(null),
            grpc);
    return new Rejection(raw.getStatus(), raw.getHeaders(), raw.getBody());
  }
}
