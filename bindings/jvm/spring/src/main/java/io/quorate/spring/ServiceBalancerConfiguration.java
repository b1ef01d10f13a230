package io.quorate.spring;

import static java.util.Objects.requireNonNull;

import io.quorate.adapter.Caller;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.loadbalancer.core.DiscoveryClientServiceInstanceListSupplier;
import org.springframework.cloud.loadbalancer.core.ReactorLoadBalancer;
import org.springframework.cloud.loadbalancer.core.ServiceInstanceListSupplier;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;

/** The beans of the child context that Spring Cloud LoadBalancer creates for each service. */
final class ServiceBalancerConfiguration {
  @Bean
  @ConditionalOnMissingBean
  ReactorLoadBalancer<ServiceInstance> quorateLoadBalancer(
      Exchanges exchanges, Environment environment) {
    String service = requireNonNull(LoadBalancerClientFactory.getName(environment));
    return new PickLoadBalancer(exchanges, service);
  }

  /** For a balancer of the application's own; Spring Cloud's supplier would look for a cache. */
  @Bean
  @ConditionalOnMissingBean
  ServiceInstanceListSupplier quorateInstances(Caller caller, Environment environment) {
    return new DiscoveryClientServiceInstanceListSupplier(
        new QuorateReactiveDiscoveryClient(caller.client()), environment);
  }
}
