package io.quorate.spring;

import io.quorate.CallContext;
import java.io.IOException;
import java.net.URI;
import java.util.List;
import org.springframework.cloud.client.loadbalancer.BlockingLoadBalancerInterceptor;
import org.springframework.cloud.client.loadbalancer.LoadBalancerRequestTransformer;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.support.HttpRequestWrapper;

/** Sends the requests of a {@code @LoadBalanced} {@code RestClient} or {@code RestTemplate}. */
final class BlockingInterceptor implements BlockingLoadBalancerInterceptor {
  private final Exchanges exchanges;
  private final List<LoadBalancerRequestTransformer> transformers;

  BlockingInterceptor(Exchanges exchanges, List<LoadBalancerRequestTransformer> transformers) {
    this.exchanges = exchanges;
    this.transformers = transformers;
  }

  @Override
  public ClientHttpResponse intercept(
      HttpRequest request, byte[] body, ClientHttpRequestExecution execution) throws IOException {
    Exchange exchange =
        exchanges.begin(
            request.getMethod().name(),
            request.getURI(),
            name -> HeaderAccess.get(request.getHeaders(), name),
            CallContext.current());
    RemainingChain chain = RemainingChain.of(Transports.strip(execution));
    return BlockingSender.send(
        exchange,
        // A later interceptor may need the caller's thread-locals, such as its security context.
        chain.isEmpty(),
        instance -> {
          HttpRequest directed = direct(request, instance);
          return () -> chain.execution().execute(directed, body);
        });
  }

  private HttpRequest direct(HttpRequest request, PickedInstance instance) {
    URI url = instance.direct(request.getURI());
    HttpHeaders headers = HeaderAccess.copyOf(request.getHeaders());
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
}
