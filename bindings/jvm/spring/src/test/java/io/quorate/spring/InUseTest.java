package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.InstanceStatus;
import io.quorate.QuorateClient;
import io.quorate.junit.QuorateServer;
import io.quorate.testing.TestServer;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntSupplier;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.Scheduled;

/** The servers show the version that an application uses, and the health that it has. */
class InUseTest {
  private final String name = TestServer.unique("used");

  @ConfigurationProperties("shop")
  record Shop(int limit, String id) {}

  @EnableAutoConfiguration
  @EnableConfigurationProperties(Shop.class)
  static class Settings {
    @Bean
    @RefreshScope
    IntSupplier share(@Value("${pool-size}") int size) {
      int share = 100 / size;
      return () -> share;
    }

    @Bean
    String greeting(@Value("${greeting:none}") String greeting) {
      return greeting;
    }

    @Scheduled(cron = "${sweep:-}")
    void sweep() {}
  }

  @Test
  void aVersionIsInForceOnlyIfAllItsValuesAreInUse() {
    try (QuorateServer server = QuorateServer.start()) {
      String id = "shop.id: ${random.uuid}\n";
      server.publish("app.yaml", id + "shop.limit: 1\npoolSize: 4");
      assertThrows(IllegalArgumentException.class, () -> server.publish("app.yaml", "a: ["));
      try (var application = start(server)) {
        IntSupplier share = application.getBean(IntSupplier.class);
        eventually(() -> status(server).contains("\"in_force\":1"));
        record Case(String content, int share, String status) {}
        for (Case next :
            List.of(
                new Case("shop.limit: 1\npoolSize: 5", 20, "\"in_force\":1"),
                new Case("shop.limit: 2\npoolSize: 10", 10, "shop.limit only at the start"),
                new Case("shop.limit: 2\npoolSize: 20", 5, "shop.limit only at the start"),
                new Case("shop.limit: 1\npoolSize: 2\ngreeting: hi", 50, "greeting only at"),
                new Case("shop.limit: 1\npoolSize: 4", 25, "\"in_force\":1"),
                new Case("shop.limit: 1\npoolSize: 4\nsweep: '@daily'", 25, "sweep only at"),
                new Case("shop.limit: 1\npoolSize: 4\nsweep: often", 25, "of the property sweep"),
                new Case("shop.limit: 1\npoolSize: 0", 25, "because of the bean share"),
                new Case("shop.limit: 1\npoolSize: 4", 25, "\"in_force\":1"),
                new Case("shop.limit: 1\npoolSize: 4x", 25, "because of the property pool-size"))) {
          server.publish("app.yaml", id + next.content);
          assertTrue(status(server).contains(next.status), next + status(server));
          assertEquals(next.share, share.getAsInt(), next.toString());
        }
      }
      try (var application = start(server)) {
        assertEquals(25, application.getBean(IntSupplier.class).getAsInt());
      }
    }
  }

  private ConfigurableApplicationContext start(QuorateServer server) {
    return Applications.builder(Settings.class, WebApplicationType.NONE, name)
        .run(
            "--quorate.endpoints=" + server.endpoint(),
            "--quorate.cache-dir=off",
            "--spring.config.import=quorate-document:app.yaml");
  }

  private static String status(QuorateServer server) {
    var url = URI.create("http://" + server.endpoint() + "/v1/configs/app.yaml/status");
    try (var body = url.toURL().openStream()) {
      return new String(body.readAllBytes());
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }

  @EnableAutoConfiguration
  static class Checked {
    @Bean
    AtomicBoolean isWell() {
      return new AtomicBoolean();
    }

    @Bean
    AtomicInteger checks() {
      return new AtomicInteger();
    }

    @Bean
    HealthIndicator database(AtomicBoolean isWell, AtomicInteger checks) {
      return () -> {
        checks.incrementAndGet();
        return (isWell.get() ? Health.up() : Health.down()).build();
      };
    }
  }

  @Test
  void theInstanceFollowsTheActuatorsHealthUnlessThatIsTurnedOff() {
    try (QuorateClient client = TestServer.shared().client()) {
      try (var application = startChecked("50ms")) {
        AtomicBoolean isWell = application.getBean(AtomicBoolean.class);
        eventually(() -> application.getBean(AtomicInteger.class).get() > 2);
        await(client, InstanceStatus.STARTING);
        isWell.set(true);
        await(client, InstanceStatus.UP);
        AvailabilityChangeEvent.publish(application, ReadinessState.REFUSING_TRAFFIC);
        await(client, InstanceStatus.DRAINING);
        AvailabilityChangeEvent.publish(application, ReadinessState.ACCEPTING_TRAFFIC);
        await(client, InstanceStatus.UP);
        isWell.set(false);
        await(client, InstanceStatus.DOWN);
      }
      try (var application = startChecked("0")) {
        await(client, InstanceStatus.UP);
      }
    }
  }

  private ConfigurableApplicationContext startChecked(String interval) {
    return Applications.builder(Checked.class, WebApplicationType.SERVLET, name)
        .run("--quorate.registration.health-interval=" + interval);
  }

  private void await(QuorateClient client, InstanceStatus status) {
    eventually(
        () -> client.discover(name).instances().stream().anyMatch(own -> own.status() == status));
  }
}
