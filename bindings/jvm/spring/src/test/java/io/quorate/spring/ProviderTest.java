package io.quorate.spring;

import static io.quorate.spring.Applications.get;
import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.CallContext;
import io.quorate.Instance;
import io.quorate.InstanceStatus;
import io.quorate.QuorateClient;
import io.quorate.testing.Policies;
import io.quorate.testing.TestCertificate;
import io.quorate.testing.TestServer;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication.Type;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.pem.PemSslStoreBundle;
import org.springframework.boot.ssl.pem.PemSslStoreDetails;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.http.ResponseEntity;
import org.springframework.http.server.reactive.ServerHttpRequest;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.reactive.function.client.WebClient;
import reactor.core.publisher.Mono;

/** The life of a web application: registration, admission and shutdown. */
class ProviderTest {
  private static final String CALLER = "quorate-caller";

  private final String service = TestServer.unique("provider");

  @EnableAutoConfiguration
  @RestController
  static class Shop {
    @Autowired ObjectProvider<WebClient.Builder> services;
    final CompletableFuture<Void> arrived = new CompletableFuture<>();
    final CompletableFuture<String> slow = new CompletableFuture<>();

    @GetMapping({"/items", "/export", "/open"})
    Mono<String> context(@RequestHeader(name = CALLER, defaultValue = "") String caller) {
      CallContext own = CallContext.current();
      return Mono.deferContextual(
          reactor ->
              Mono.just(caller + " " + reactor.getOrDefault(CallContext.class, own).baggage()));
    }

    @GetMapping("/relay")
    Mono<ResponseEntity<String>> relay(@RequestHeader("x-call") String url) {
      return services
          .getObject()
          .build()
          .get()
          .uri(url)
          .exchangeToMono(
              response -> Mono.just(ResponseEntity.status(response.statusCode()).body("relayed")));
    }

    @Bean
    @ConditionalOnWebApplication(type = Type.SERVLET)
    ServletRegistrationBean<HttpServlet> asyncRelay() {
      HttpServlet servlet =
          new HttpServlet() {
            @Override
            protected void doGet(HttpServletRequest request, HttpServletResponse unused) {
              AsyncContext async = request.startAsync();
              int status = relay(request.getHeader("x-call")).block().getStatusCode().value();
              ((HttpServletResponse) async.getResponse()).setStatus(status);
              async.complete();
            }
          };
      return new ServletRegistrationBean<>(servlet, "/async");
    }

    @Bean
    @LoadBalanced
    static WebClient.Builder services() {
      return WebClient.builder();
    }

    @GetMapping("/slow")
    CompletableFuture<String> slow() {
      arrived.complete(null);
      return slow;
    }

    @Bean
    AdmissionCustomizer<HttpServletRequest> servletLane() {
      return options -> options.lane(request -> request.getHeader("x-preview"));
    }

    @Bean
    AdmissionCustomizer<ServerHttpRequest> reactiveLane() {
      return options -> options.lane(request -> request.getHeaders().getFirst("x-preview"));
    }

    /** Runs after the web server has started, and before the application is ready. */
    @Bean
    ApplicationRunner notYetUp(QuorateClient client, QuorateRegistration own) {
      return arguments -> awaitStatus(client, own.getServiceId(), InstanceStatus.STARTING);
    }
  }

  /** One test, because starting an application is the expensive part. */
  @ParameterizedTest
  @EnumSource(names = {"SERVLET", "REACTIVE"})
  void registersAdmitsAndDeregisters(WebApplicationType type) {
    try (QuorateClient observer = TestServer.shared().client();
        ConfigurableApplicationContext application =
            Applications.builder(Shop.class, type, service)
                .properties(
                    "server.servlet.context-path=/shop",
                    "spring.webflux.base-path=/shop",
                    "quorate.admission.exempt=/open",
                    "quorate.zone=eu-1",
                    "quorate.registration.version=1.4",
                    "quorate.registration.metadata.team=a")
                .run()) {
      followsReadiness(application, observer);
      Policies.apply(
          application.getBean(QuorateClient.class),
          service,
          """
          callers: {verified: false, allow: [web]}
          limits:
            - {name: exports, match: {path: {exact: /export}}, rate: 1/h}
            - {name: slow, match: {path: {exact: /slow}}, concurrency: 1}
          """);
      admitsByCallerAndRate(application);
      // The service may not call itself.
      String self = "http://" + service + "/shop/items";
      var relayed = get(application, "/shop/relay", CALLER, "default/web", "x-call", self).join();
      assertEquals("relayed", relayed.body());
      assertEquals(List.of("denied"), relayed.headers().allValues("quorate-refused"));
      if (type == WebApplicationType.SERVLET) {
        relayed = get(application, "/shop/async", CALLER, "default/web", "x-call", self).join();
        assertEquals(List.of("denied"), relayed.headers().allValues("quorate-refused"));
      }

      Shop shop = application.getBean(Shop.class);
      var inFlight = get(application, "/shop/slow", CALLER, "default/web");
      shop.arrived.join();
      assertEquals(429, status(application, "/slow"));
      shop.slow.complete("done");
      inFlight.join();
      eventually(() -> status(application, "/slow") == 200);

      application.close();
      eventually(() -> observer.discover(service).instances().isEmpty());
    }
  }

  @ParameterizedTest
  @EnumSource(names = {"SERVLET", "REACTIVE"})
  void underMutualTlsOnlyACertificateNamesTheCaller(
      WebApplicationType type, @TempDir Path directory) throws Exception {
    var files = TestCertificate.create(directory, "billing");
    String pem = "file:" + files.certificate();
    String key = "file:" + files.key();
    try (var application =
        Applications.builder(Shop.class, type, service)
            .properties(
                "server.ssl.certificate=" + pem,
                "server.ssl.certificate-private-key=" + key,
                "server.ssl.trust-certificate=" + pem,
                "server.ssl.client-auth=want")
            .run()) {
      URI base = application.getBean(QuorateRegistration.class).getUri();
      var request =
          HttpRequest.newBuilder(base.resolve("/items")).header(CALLER, "default/web").build();
      var trusted = PemSslStoreDetails.forCertificate(pem);
      assertEquals("default/billing ", send(request, trusted.withPrivateKey(key), trusted));
      assertEquals(" ", send(request, null, trusted));
    }
  }

  private static String send(
      HttpRequest request, PemSslStoreDetails own, PemSslStoreDetails trusted) throws Exception {
    var tls = SslBundle.of(new PemSslStoreBundle(own, trusted)).createSslContext();
    return HttpClient.newBuilder()
        .sslContext(tls)
        .build()
        .send(request, BodyHandlers.ofString())
        .body();
  }

  private void followsReadiness(
      ConfigurableApplicationContext application, QuorateClient observer) {
    awaitStatus(observer, service, InstanceStatus.UP);
    Instance instance = observer.discover(service).instances().get(0);
    assertEquals(
        "127.0.0.1:" + application.getEnvironment().getProperty("local.server.port"),
        instance.address());
    assertEquals(
        List.of("eu-1", "1.4", Map.of("team", "a")),
        List.of(instance.zone(), instance.version(), instance.metadata()));
    AvailabilityChangeEvent.publish(application, ReadinessState.REFUSING_TRAFFIC);
    awaitStatus(observer, service, InstanceStatus.DRAINING);
    AvailabilityChangeEvent.publish(application, ReadinessState.ACCEPTING_TRAFFIC);
    awaitStatus(observer, service, InstanceStatus.UP);
    QuorateRegistration registration = application.getBean(QuorateRegistration.class);
    new QuorateServiceRegistry().setStatus(registration, "down");
    awaitStatus(observer, service, InstanceStatus.DOWN);
    new QuorateServiceRegistry().setStatus(registration, "up");
    awaitStatus(observer, service, InstanceStatus.UP);
  }

  private static void admitsByCallerAndRate(ConfigurableApplicationContext application) {
    var denied = get(application, "/shop/items").join();
    assertEquals(403, denied.statusCode());
    assertTrue(denied.body().contains("\"code\":\"permission_denied\""), denied.body());
    assertEquals(200, get(application, "/shop/open").join().statusCode());
    assertEquals(
        "default/web lane=blue,tenant=7",
        get(
                application,
                "/shop/items",
                CALLER,
                "default/web",
                "baggage",
                "lane=red",
                "baggage",
                "tenant=7",
                "x-preview",
                "blue")
            .join()
            .body());

    assertEquals(200, status(application, "/export"));
    for (String spelling : List.of("/export", "/%65xport", "/export;a=b")) {
      var limited = get(application, "/shop" + spelling, CALLER, "default/web").join();
      assertEquals(429, limited.statusCode(), spelling);
      assertTrue(limited.headers().firstValueAsLong("retry-after").orElseThrow() > 1);
    }
  }

  private static int status(ConfigurableApplicationContext application, String path) {
    return get(application, "/shop" + path, CALLER, "default/web").join().statusCode();
  }

  private static void awaitStatus(QuorateClient client, String service, InstanceStatus status) {
    eventually(
        () ->
            client.discover(service).instances().stream().anyMatch(one -> one.status() == status));
  }
}
