package io.quorate.spring;

import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import org.springframework.beans.factory.BeanFactory;

/** The result of {@code /actuator/health}. By reflection, because Boot 4 has moved its classes. */
final class ActuatorHealth {
  private static final String ENDPOINT = "healthEndpoint";
  private static final Set<String> UNHEALTHY = Set.of("DOWN", "OUT_OF_SERVICE");

  private ActuatorHealth() {}

  /** A check of whether the application is healthy; empty without the actuator. */
  static Optional<Callable<Boolean>> of(BeanFactory beans) {
    Callable<Boolean> check =
        () -> {
          Object endpoint = beans.getBean(ENDPOINT);
          var health = endpoint.getClass().getMethod("health");
          Object status =
              health.getReturnType().getMethod("getStatus").invoke(health.invoke(endpoint));
          return !UNHEALTHY.contains(status.toString());
        };
    return Optional.of(check).filter(any -> beans.containsBean(ENDPOINT));
  }
}
