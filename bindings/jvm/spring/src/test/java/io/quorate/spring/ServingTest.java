package io.quorate.spring;

import static io.quorate.spring.Applications.get;
import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.quorate.QuorateClient;
import io.quorate.testing.Policies;
import io.quorate.testing.TestServer;
import io.quorate.testing.Traffic;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;

/** The reports of served calls, and the drain. */
class ServingTest {
  private final String service = TestServer.unique("serving");

  @EnableAutoConfiguration
  @RestController
  static class Shop {
    @GetMapping("/now/{status}")
    ResponseEntity<String> now(@PathVariable int status) {
      return ResponseEntity.status(status).body("body");
    }

    @GetMapping("/later/{status}")
    CompletableFuture<ResponseEntity<String>> later(@PathVariable int status) {
      return CompletableFuture.supplyAsync(() -> now(status));
    }

    @GetMapping("/throw")
    String fail() {
      throw new IllegalStateException("as the test expects");
    }
  }

  /** One test, because starting an application is the expensive part. */
  @ParameterizedTest
  @EnumSource(names = {"SERVLET", "REACTIVE"})
  void reportsItsCallsAndDrains(WebApplicationType type) {
    try (QuorateClient observer = TestServer.shared().client();
        var application =
            Applications.builder(Shop.class, type, service)
                .properties("quorate.admission.exempt=/now/202")
                .run()) {
      for (String path : List.of("now/202", "now/200", "later/200", "now/500", "later/500")) {
        get(application, "/" + path).join();
      }
      assertEquals(500, get(application, "/throw").join().statusCode());
      Policies.apply(
          application.getBean(QuorateClient.class),
          service,
          "limits: [{name: rare, match: {path: {exact: /now/201}}, rate: 1/h}]");
      assertEquals(201, get(application, "/now/201").join().statusCode());
      assertEquals(429, get(application, "/now/201").join().statusCode());
      Traffic.awaitSuccessRatio(service, 3.0 / 7);

      eventually(() -> !observer.discover(service).instances().isEmpty());
      assertEquals(
          List.of(), get(application, "/now/200").join().headers().allValues("connection"));
      var closed = CompletableFuture.runAsync(application::close);
      eventually(
          () -> {
            // The calls prolong the drain.
            assertEquals(200, get(application, "/now/200").join().statusCode());
            return observer.discover(service).instances().isEmpty();
          });
      var late = get(application, "/now/200").join();
      assertEquals(200, late.statusCode());
      assertEquals(List.of("close"), late.headers().allValues("connection"));
      closed.join();
    }
  }
}
