package io.quorate.spring;

import io.quorate.CallContext;
import io.quorate.Outcome;
import io.quorate.adapter.Attempt;
import io.quorate.adapter.Caller;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.springframework.cloud.client.loadbalancer.BlockingLoadBalancerInterceptor;
import org.springframework.cloud.client.loadbalancer.LoadBalancerRequestTransformer;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.support.HttpRequestWrapper;

/** Sends the requests of a {@code @LoadBalanced} {@code RestClient} or {@code RestTemplate}. */
final class BlockingInterceptor implements BlockingLoadBalancerInterceptor {
  private final Caller caller;
  private final List<LoadBalancerRequestTransformer> transformers;

  BlockingInterceptor(Caller caller, List<LoadBalancerRequestTransformer> transformers) {
    this.caller = caller;
    this.transformers = transformers;
  }

  @Override
  public ClientHttpResponse intercept(
      HttpRequest request, byte[] body, ClientHttpRequestExecution execution) throws IOException {
    URI url = request.getURI();
    Exchange exchange =
        new Exchange(
            caller,
            url.getHost(),
            request.getMethod().name(),
            url,
            request.getHeaders()::get,
            CallContext.current());
    PickedInstance instance = exchange.first();
    while (true) {
      try (Attempt attempt = instance.attempt()) {
        ClientHttpResponse response;
        try {
          response = send(direct(request, instance), body, execution, exchange.attemptTimeout());
        } catch (IOException failure) {
          instance = exchange.failed(instance, failure, true).orElseThrow(() -> failure);
          continue;
        }
        Outcome outcome = instance.responded(response.getStatusCode(), response.getHeaders());
        Optional<PickedInstance> retry = exchange.retry(instance, outcome);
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

  private HttpRequest direct(HttpRequest request, PickedInstance instance) {
    URI url = instance.direct(request.getURI());
    HttpHeaders headers = HttpHeaders.copyOf(request.getHeaders());
    instance.setHeaders(headers);
    HttpRequest directed =
        new HttpRequestWrapper(request) {
          @Override
          public URI getURI() {
            return url;
          }

          @Override
          public HttpHeaders getHeaders() {
            return headers;
          }
        };
    for (LoadBalancerRequestTransformer transformer : transformers) {
      directed = transformer.transformRequest(directed, instance);
    }
    return directed;
  }

  private static ClientHttpResponse send(
      HttpRequest request,
      byte[] body,
      ClientHttpRequestExecution execution,
      Optional<Duration> limit)
      throws IOException {
    TimeLimit.Work<ClientHttpResponse> send =
        () -> {
          ClientHttpResponse response = execution.execute(request, body);
          try {
            // HttpURLConnection waits for the response only now.
            response.getStatusCode();
            return response;
          } catch (IOException failure) {
            LimitedResponse.discard(response);
            throw failure;
          }
        };
    if (limit.isEmpty()) {
      return send.run();
    }
    // A later interceptor may need the caller's thread-locals, such as its security context.
    boolean isLast = execution.getClass().getSimpleName().equals("EndOfChainRequestExecution");
    return TimeLimit.run(limit.get(), isLast, send, LimitedResponse::discard);
  }
}
