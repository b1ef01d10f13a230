package io.quorate.spring;

import io.quorate.Verdict;
import io.quorate.adapter.Attempt;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Optional;
import java.util.function.Function;
import org.springframework.http.client.ClientHttpResponse;

/** Sends a blocking client's request, with the policy's timeouts and retries. */
final class BlockingSender {
  private BlockingSender() {}

  /**
   * @param anyThread whether an attempt may leave the caller's thread
   * @param prepare makes the request to an instance, on the caller's thread
   */
  static ClientHttpResponse send(
      Exchange exchange,
      boolean anyThread,
      Function<PickedInstance, TimeLimit.Work<ClientHttpResponse>> prepare)
      throws IOException {
    PickedInstance instance = exchange.first();
    while (true) {
      try (Attempt attempt = instance.attempt()) {
        ClientHttpResponse response;
        try {
          response = sendOnce(prepare.apply(instance), exchange.attemptTimeout(), anyThread);
        } catch (IOException failure) {
          instance = exchange.failed(instance, failure, true).orElseThrow(() -> failure);
          continue;
        } catch (UncheckedIOException failure) {
          instance.failed(failure, PickedInstance.outcomeOf(failure));
          throw failure;
        }
        Verdict verdict = instance.responded(response.getStatusCode(), response.getHeaders());
        Optional<PickedInstance> retry = exchange.retry(instance, verdict);
        if (retry.isEmpty()) {
          return exchange
              .remaining()
              .<ClientHttpResponse>map(left -> new LimitedResponse(response, left))
              .orElse(response);
        }
        LimitedResponse.discard(response);
        instance = retry.get();
      }
    }
  }

  private static ClientHttpResponse sendOnce(
      TimeLimit.Work<ClientHttpResponse> request, Optional<Duration> limit, boolean anyThread)
      throws IOException {
    TimeLimit.Work<ClientHttpResponse> send =
        () -> {
          ClientHttpResponse response = request.run();
          try {
            // HttpURLConnection waits for the response only now.
            response.getStatusCode();
            return response;
          } catch (IOException failure) {
            LimitedResponse.discard(response);
            throw failure;
          }
        };
    return limit.isEmpty()
        ? send.run()
        : TimeLimit.run(limit.get(), anyThread, send, LimitedResponse::discard);
  }
}
