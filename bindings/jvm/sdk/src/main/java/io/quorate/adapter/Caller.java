package io.quorate.adapter;

import static java.util.Objects.requireNonNull;

import io.quorate.CallContext;
import io.quorate.ErrorCode;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;

/**
 * The settings with which an adapter sends requests.
 *
 * @param client picks the instances
 * @param retries how many other instances a request may be sent to, unless the policy sets {@code
 *     attempts}
 * @param tracing starts a client span for each attempt
 */
public record Caller(QuorateClient client, int retries, Tracing tracing) {
  /** The default of {@link #retries}. */
  public static final int DEFAULT_RETRIES = 5;

  /** Checks the settings. */
  public Caller {
    requireNonNull(client, "client");
    requireNonNull(tracing, "tracing");
    if (retries < 0) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT, "retries must not be negative, got " + retries);
    }
  }

  /**
   * Begins a request. Call it on the application's thread, whose active span it reads.
   *
   * @param method in upper case; {@code POST} for gRPC
   * @param path percent-encoded; {@code /package.Service/Method} for gRPC
   * @param headers the request's own
   */
  public Attempts attempts(String method, String path, Headers headers, CallContext context) {
    return new Attempts(this, method, path, headers, context);
  }
}
