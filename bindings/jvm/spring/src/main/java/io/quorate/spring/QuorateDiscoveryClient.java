package io.quorate.spring;

import io.quorate.QuorateClient;
import io.quorate.ServiceSummary;
import java.util.List;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;

/** Spring Cloud's blocking discovery. After the first lookup, instances come from memory. */
record QuorateDiscoveryClient(QuorateClient client) implements DiscoveryClient {

  /** The names of the services that have instances. */
  static List<String> names(List<ServiceSummary> services) {
    return services.stream()
        .filter(one -> one.instances() > 0)
        .map(ServiceSummary::service)
        .toList();
  }

  @Override
  public String description() {
    return "Quorate";
  }

  @Override
  public List<ServiceInstance> getInstances(String service) {
    return QuorateServiceInstance.available(client.discover(service));
  }

  @Override
  public List<String> getServices() {
    return names(client.listServices());
  }

  /** Discovery works without a server; {@link QuorateHealthIndicator} shows an outage. */
  @Override
  public void probe() {}
}
