package io.quorate.spring;

import io.quorate.QuorateClient;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** The reactive form of {@link QuorateDiscoveryClient}. */
record QuorateReactiveDiscoveryClient(QuorateClient client) implements ReactiveDiscoveryClient {

  @Override
  public String description() {
    return "Quorate";
  }

  @Override
  public Flux<ServiceInstance> getInstances(String service) {
    return Mono.fromFuture(() -> client.discoverAsync(service))
        .flatMapIterable(QuorateServiceInstance::available);
  }

  @Override
  public Flux<String> getServices() {
    return Mono.fromFuture(() -> client.listServicesAsync())
        .flatMapIterable(QuorateDiscoveryClient::names);
  }

  @Override
  public Mono<Void> reactiveProbe() {
    return Mono.empty();
  }
}
