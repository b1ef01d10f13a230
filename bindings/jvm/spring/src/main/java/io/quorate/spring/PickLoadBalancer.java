package io.quorate.spring;

import io.quorate.CallContext;
import io.quorate.NoEndpointsException;
import java.lang.ref.Cleaner;
import java.net.URI;
import org.jspecify.annotations.Nullable;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.loadbalancer.DefaultResponse;
import org.springframework.cloud.client.loadbalancer.EmptyResponse;
import org.springframework.cloud.client.loadbalancer.Request;
import org.springframework.cloud.client.loadbalancer.RequestData;
import org.springframework.cloud.client.loadbalancer.RequestDataContext;
import org.springframework.cloud.client.loadbalancer.Response;
import org.springframework.cloud.client.loadbalancer.RetryableRequestContext;
import org.springframework.cloud.loadbalancer.core.ReactorServiceInstanceLoadBalancer;
import reactor.core.publisher.Mono;

/**
 * The balancer of one service for Spring Cloud's other clients, such as its gateway. They send the
 * request themselves, and {@link PickReporter} learns how it ended.
 */
record PickLoadBalancer(Exchanges exchanges, String service)
    implements ReactorServiceInstanceLoadBalancer {
  /** Spring Cloud reports neither a cancelled request nor a bare {@code choose}. */
  private static final Cleaner UNREPORTED = Cleaner.create(new DaemonThreads("quorate-cleaner"));

  @Override
  @SuppressWarnings("rawtypes") // As in the interface.
  public Mono<Response<ServiceInstance>> choose(Request request) {
    Object described = request.getContext();
    RequestData data =
        described instanceof RequestDataContext http ? http.getClientRequest() : null;
    ServiceInstance previous =
        described instanceof RetryableRequestContext retry
            ? retry.getPreviousServiceInstance()
            : null;
    return Mono.deferContextual(
            context ->
                exchange(data, context.getOrDefault(CallContext.class, CallContext.current()))
                    .firstLater(previous == null ? null : previous.getInstanceId()))
        .<Response<ServiceInstance>>map(
            instance -> {
              if (request == REQUEST) {
                instance.attempt().release();
              } else {
                UNREPORTED.register(instance, instance.attempt()::release);
              }
              return new DefaultResponse(instance);
            })
        .onErrorReturn(NoEndpointsException.class, new EmptyResponse());
  }

  private Exchange exchange(@Nullable RequestData data, CallContext context) {
    if (data == null) {
      return exchanges.begin(service, "GET", URI.create("http:/"), name -> null, context);
    }
    var headers = data.getHeaders();
    return exchanges.begin(
        service,
        data.getHttpMethod().name(),
        data.getUrl(),
        name -> headers == null ? null : HeaderAccess.get(headers, name),
        context);
  }
}
