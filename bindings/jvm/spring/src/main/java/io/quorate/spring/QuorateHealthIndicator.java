package io.quorate.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.quorate.QuorateClient;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;

/**
 * {@code UP} while a server is reachable, and {@code UNKNOWN} otherwise. The application works on
 * without the servers, and {@code DOWN} would make an orchestrator restart all applications at
 * once.
 */
final class QuorateHealthIndicator implements HealthIndicator {
  /** Below the second that Kubernetes gives a probe by default. */
  private static final long TIMEOUT_MS = 500;

  private final QuorateClient client;
  private final QuorateRegistration registration;
  private final ConfigRefresher refresher;

  QuorateHealthIndicator(
      QuorateClient client, QuorateRegistration registration, ConfigRefresher refresher) {
    this.client = client;
    this.registration = registration;
    this.refresher = refresher;
  }

  @Override
  public Health health() {
    boolean connected =
        client
            .connectedAsync()
            .orTimeout(TIMEOUT_MS, MILLISECONDS)
            .handle((nothing, failure) -> failure == null)
            .join();
    Health.Builder health = connected ? Health.up() : Health.unknown();
    health.withDetail("connected", connected);
    registration
        .current()
        .ifPresent(
            instance -> {
              health.withDetail("instance", instance.id());
              health.withDetail("status", registration.status().toString());
              instance.evicted().ifPresent(why -> health.withDetail("evicted", why.toString()));
            });
    var configuration = refresher.states();
    if (!configuration.isEmpty()) {
      health.withDetail("configuration", configuration);
    }
    return health.build();
  }
}
