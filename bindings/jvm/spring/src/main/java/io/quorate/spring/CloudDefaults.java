package io.quorate.spring;

import java.util.Map;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/** Changes the defaults of Spring Cloud that assume a registry which must be polled. */
final class CloudDefaults implements ApplicationListener<ApplicationEnvironmentPreparedEvent> {
  private static final Map<String, Object> DEFAULTS =
      Map.of(
          // The query would make every application unhealthy during an outage of the servers.
          "spring.cloud.discovery.client.health-indicator.use-services-query", false,
          // The client has the instances in memory; a cache would only delay changes by 35 s.
          "spring.cloud.loadbalancer.cache.enabled", false);

  @Override
  public void onApplicationEvent(ApplicationEnvironmentPreparedEvent event) {
    ConfigurableEnvironment environment = event.getEnvironment();
    if (environment.getProperty("quorate.enabled", Boolean.class, true)) {
      environment.getPropertySources().addLast(new MapPropertySource("quorateDefaults", DEFAULTS));
    }
  }
}
