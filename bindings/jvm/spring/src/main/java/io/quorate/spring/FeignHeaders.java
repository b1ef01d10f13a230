package io.quorate.spring;

import feign.Request;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.openfeign.loadbalancer.LoadBalancerFeignRequestTransformer;

/** Adds the caller's name, the baggage and the trace to OpenFeign's requests to services. */
final class FeignHeaders implements LoadBalancerFeignRequestTransformer {
  @Override
  public Request transformRequest(Request request, ServiceInstance instance) {
    if (!(instance instanceof PickedInstance picked)) {
      return request;
    }
    Map<String, Collection<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    headers.putAll(request.headers());
    picked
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
}
