package io.quorate.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.PermissionDeniedException;
import io.quorate.QuorateException;
import io.quorate.ResourceExhaustedException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.json.JsonWriter;
import org.springframework.http.HttpHeaders;

/** The response to a request that was not admitted. */
record Rejection(int status, Map<String, String> headers, byte[] body) {
  private static final Logger LOG = LoggerFactory.getLogger(Rejection.class);

  static Rejection of(QuorateException failure) {
    Map<String, String> headers =
        new HashMap<>(Map.of(HttpHeaders.CONTENT_TYPE, "application/json"));
    String message = String.valueOf(failure.getMessage());
    int status;
    if (failure instanceof PermissionDeniedException) {
      status = 403;
    } else if (failure instanceof ResourceExhaustedException limit) {
      status = 429;
      long seconds = limit.retryAfter().orElse(Duration.ZERO).plusNanos(999_999_999).toSeconds();
      headers.put(HttpHeaders.RETRY_AFTER, String.valueOf(Math.max(1, seconds)));
    } else {
      // The cause concerns the operator, and may name internal addresses.
      LOG.warn("cannot check a request against its policy: {}", message);
      status = 503;
      message = "the service cannot check its policy; try again later";
    }
    Map<String, String> body = Map.of("code", failure.code().toString(), "message", message);
    return new Rejection(
        status, headers, JsonWriter.standard().writeToString(body).getBytes(UTF_8));
  }
}
