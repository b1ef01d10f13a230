package io.quorate.spring;

import io.quorate.Instance;
import io.quorate.InstanceStatus;
import io.quorate.ServiceView;
import java.net.URI;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.springframework.cloud.client.ServiceInstance;

/** An instance in Spring Cloud's terms. */
public sealed class QuorateServiceInstance implements ServiceInstance permits PickedInstance {
  /** The metadata that marks an instance which serves HTTPS, with the value {@code true}. */
  static final String SECURE = "secure";

  private final String service;
  private final Instance instance;

  QuorateServiceInstance(String service, Instance instance) {
    this.service = service;
    this.instance = instance;
  }

  /** The instances that take calls, with one worker per address; Spring Cloud has no status. */
  static List<ServiceInstance> available(ServiceView view) {
    Set<String> endpoints = new HashSet<>();
    return view.instances().stream()
        .filter(instance -> instance.status() == InstanceStatus.UP && instance.weight() > 0)
        .filter(instance -> endpoints.add(endpointOf(instance)))
        .<ServiceInstance>map(instance -> new QuorateServiceInstance(view.service(), instance))
        .toList();
  }

  /** The workers of one port have the ids {@code ADDRESS#PID}. */
  private static String endpointOf(Instance instance) {
    String prefix = instance.id().replaceFirst("#[0-9]+$", "");
    return prefix.equals(instance.address()) ? prefix : instance.id();
  }

  /** The instance with its weight, zone and version. */
  public Instance instance() {
    return instance;
  }

  @Override
  public String getInstanceId() {
    return instance.id();
  }

  @Override
  public String getServiceId() {
    return service;
  }

  /** An IPv6 address keeps its brackets, because Spring Cloud puts the host into URIs. */
  @Override
  public String getHost() {
    return instance.address().substring(0, instance.address().lastIndexOf(':'));
  }

  @Override
  public int getPort() {
    return instance.port();
  }

  @Override
  public boolean isSecure() {
    return "true".equals(instance.metadata().get(SECURE));
  }

  @Override
  public URI getUri() {
    return uriOf(this);
  }

  /** Spring Cloud has this function in a different class in each major version. */
  static URI uriOf(ServiceInstance instance) {
    boolean secure = instance.isSecure();
    int port = instance.getPort() > 0 ? instance.getPort() : secure ? 443 : 80;
    return URI.create((secure ? "https://" : "http://") + instance.getHost() + ":" + port);
  }

  @Override
  public Map<String, String> getMetadata() {
    return instance.metadata();
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof QuorateServiceInstance that
        && service.equals(that.service)
        && instance.equals(that.instance);
  }

  @Override
  public int hashCode() {
    return instance.id().hashCode();
  }

  @Override
  public String toString() {
    return "QuorateServiceInstance[service=" + service + ", address=" + instance.address() + "]";
  }
}
