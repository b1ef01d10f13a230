package io.quorate.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.quorate.QuorateClient;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * {@code UP} while a server is reachable, and {@code UNKNOWN} otherwise. The application works on
 * without the servers, and {@code DOWN} would make an orchestrator restart all applications at
 * once.
 */
record QuorateHealth(
    QuorateClient client, QuorateRegistration registration, ConfigRefresher refresher) {
  /** Below the second that Kubernetes gives a probe by default. */
  private static final long TIMEOUT_MS = 500;

  /** The code of one of Boot's statuses, and the details. */
  record Report(String status, Map<String, Object> details) {}

  Report check() {
    boolean connected =
        client
            .connectedAsync()
            .orTimeout(TIMEOUT_MS, MILLISECONDS)
            .handle((nothing, failure) -> failure == null)
            .join();
    Map<String, Object> details = new LinkedHashMap<>();
    details.put("connected", connected);
    registration
        .current()
        .ifPresent(
            instance -> {
              details.put("instance", instance.id());
              details.put("status", registration.status().toString());
              instance.evicted().ifPresent(why -> details.put("evicted", why.toString()));
            });
    var configuration = refresher.states();
    if (!configuration.isEmpty()) {
      details.put("configuration", configuration);
    }
    return new Report(connected ? "UP" : "UNKNOWN", details);
  }
}
