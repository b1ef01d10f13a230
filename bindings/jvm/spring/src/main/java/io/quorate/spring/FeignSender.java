package io.quorate.spring;

import feign.Client;
import feign.Request;
import feign.Response;
import io.quorate.CallContext;
import io.quorate.NoEndpointsException;
import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.cloud.openfeign.loadbalancer.FeignBlockingLoadBalancerClient;
import org.springframework.cloud.openfeign.loadbalancer.LoadBalancerFeignRequestTransformer;
import org.springframework.cloud.openfeign.loadbalancer.RetryableFeignBlockingLoadBalancerClient;

/**
 * Sends OpenFeign's requests to services. It extends the client that it replaces, because Spring
 * Cloud takes the delegate of that class for a {@code @FeignClient} with a URL.
 */
final class FeignSender extends FeignBlockingLoadBalancerClient {
  private final Exchanges exchanges;
  private final Client transport;

  /** Replaces Spring Cloud's load-balancing clients, and keeps their HTTP library. */
  record Installer(BeanFactory beans) implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
      // A subclass is the application's own.
      if (bean.getClass() == FeignBlockingLoadBalancerClient.class) {
        return new FeignSender(((FeignBlockingLoadBalancerClient) bean).getDelegate(), beans);
      }
      // By name, because that class needs Spring Retry.
      if (bean.getClass().getName().equals(RETRYABLE)) {
        return new FeignSender(
            ((RetryableFeignBlockingLoadBalancerClient) bean).getDelegate(), beans);
      }
      return bean;
    }
  }

  private static final String RETRYABLE =
      "org.springframework.cloud.openfeign.loadbalancer.RetryableFeignBlockingLoadBalancerClient";

  private FeignSender(Client delegate, BeanFactory beans) {
    super(
        delegate,
        beans.getBean(LoadBalancerClient.class),
        beans.getBean(LoadBalancerClientFactory.class),
        beans.getBeanProvider(LoadBalancerFeignRequestTransformer.class).orderedStream().toList());
    exchanges = beans.getBean(Exchanges.class);
    transport = Transports.stripped(delegate);
  }

  @Override
  public Response execute(Request request, Request.Options options) throws IOException {
    URI url = URI.create(request.url());
    Map<String, Collection<String>> headers = headersOf(request);
    Exchange exchange =
        exchanges.begin(request.httpMethod().name(), url, headers::get, CallContext.current());
    var noRedirects =
        new Request.Options(
            options.connectTimeout(),
            options.connectTimeoutUnit(),
            options.readTimeout(),
            options.readTimeoutUnit(),
            false);
    try {
      return FeignResponse.unwrap(
          BlockingSender.send(
              exchange,
              true,
              instance -> {
                Request directed =
                    buildRequest(
                        withHeaders(request, instance), instance.direct(url).toString(), instance);
                return () -> new FeignResponse(transport.execute(directed, noRedirects));
              }));
    } catch (NoEndpointsException none) {
      // As in Spring Cloud's client.
      return Response.builder()
          .request(request)
          .status(503)
          .body(none.getMessage(), StandardCharsets.UTF_8)
          .build();
    }
  }

  /** Sets the caller's name, the baggage and the trace. */
  private static Request withHeaders(Request request, PickedInstance instance) {
    Map<String, Collection<String>> headers = headersOf(request);
    instance
        .attempt()
        .headers()
        .forEach(
            (name, value) ->
                headers.compute(name, (key, own) -> value.isEmpty() ? null : List.of(value)));
    return Request.create(
        request.httpMethod(),
        request.url(),
        headers,
        request.body(),
        request.charset(),
        request.requestTemplate());
  }

  private static Map<String, Collection<String>> headersOf(Request request) {
    Map<String, Collection<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    headers.putAll(request.headers());
    return headers;
  }
}
