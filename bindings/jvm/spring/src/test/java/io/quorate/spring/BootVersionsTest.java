package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.QuorateClient;
import io.quorate.testing.TestServer;
import java.net.ConnectException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientException;

/** The parts of the starter that have separate code for Boot 3 and Boot 4. */
class BootVersionsTest {
  private static final String INDICATOR = "quorateHealthIndicator";

  private final String service = TestServer.unique("versions");

  @EnableAutoConfiguration
  static class Empty {}

  @Test
  void bootFindsTheHealthIndicatorUnlessItIsDisabled() {
    try (var application = Applications.builder(Empty.class, WebApplicationType.NONE, "a").run()) {
      assertTrue(application.getBeansOfType(HealthIndicator.class).containsKey(INDICATOR));
    }
    try (var application =
        Applications.builder(Empty.class, WebApplicationType.NONE, "a")
            .run("--management.health.quorate.enabled=false")) {
      assertFalse(application.containsBean(INDICATOR));
    }
  }

  @Test
  void aLaterInterceptorSeesEveryAttempt() {
    try (var application = Applications.builder(Empty.class, WebApplicationType.NONE, "a").run()) {
      QuorateClient client = application.getBean(QuorateClient.class);
      client.register(service, "127.0.0.1:1");
      client.register(service, "127.0.0.1:2");
      eventually(() -> client.discover(service).instances().size() == 2);
      List<Integer> ports = new ArrayList<>();
      RestClient rest =
          RestClient.builder()
              .requestInterceptor(application.getBean(BlockingInterceptor.class))
              .requestInterceptor(
                  (request, body, next) -> {
                    ports.add(request.getURI().getPort());
                    throw new ConnectException("not sent");
                  })
              .build();
      assertThrows(
          RestClientException.class,
          () -> rest.get().uri("http://" + service).retrieve().toBodilessEntity());
      assertEquals(List.of(1, 2), ports.stream().sorted().toList());
    }
  }
}
