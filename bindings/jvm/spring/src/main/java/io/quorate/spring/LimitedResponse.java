package io.quorate.spring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.io.IOException;
import java.io.InputStream;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.client.ClientHttpResponse;

/** A blocking response whose body must arrive within the policy's {@code timeout}. */
final class LimitedResponse implements ClientHttpResponse {
  private static final int MAX_READ = 64 * 1024;

  private final ClientHttpResponse response;
  private final long deadline;

  LimitedResponse(ClientHttpResponse response, Duration limit) {
    this.response = response;
    deadline = System.nanoTime() + limit.toNanos();
  }

  /** Closes a response in the background, since closing may wait for the rest of its body. */
  static CompletableFuture<@Nullable Void> discard(ClientHttpResponse response) {
    return CompletableFuture.runAsync(
        () -> {
          try (response) {
            response.getBody().close();
          } catch (IOException broken) {
            // The connection has closed already.
          }
        },
        TimeLimit.POOL);
  }

  ClientHttpResponse unlimited() {
    return response;
  }

  @Override
  public HttpStatusCode getStatusCode() throws IOException {
    return response.getStatusCode();
  }

  @Override
  public String getStatusText() throws IOException {
    return response.getStatusText();
  }

  @Override
  public HttpHeaders getHeaders() {
    return response.getHeaders();
  }

  @Override
  public InputStream getBody() throws IOException {
    InputStream body = response.getBody();
    return new InputStream() {
      @Override
      public int read() throws IOException {
        byte[] one = new byte[1];
        return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
      }

      @Override
      public int read(byte[] into, int offset, int length) throws IOException {
        Objects.checkFromIndexSize(offset, length, into.length);
        if (left() <= 0) {
          throw new PolicyTimeoutException();
        }
        if (length == 0 || body.available() > 0) {
          return body.read(into, offset, length);
        }
        // A read that is left behind must not write to the caller's array.
        byte[] buffer = new byte[Math.min(length, MAX_READ)];
        int count =
            TimeLimit.run(Duration.ofNanos(left()), true, () -> body.read(buffer), late -> {});
        System.arraycopy(buffer, 0, into, offset, Math.max(count, 0));
        return count;
      }
    };
  }

  /** Waits within the limit, so that the next request can have the connection. */
  @Override
  public void close() {
    discard(response).copy().completeOnTimeout(null, left(), NANOSECONDS).join();
  }

  private long left() {
    return deadline - System.nanoTime();
  }
}
