package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpHandler;
import com.sun.net.httpserver.HttpServer;
import feign.Feign;
import feign.FeignException;
import feign.RequestLine;
import feign.Retryer;
import io.quorate.CallContext;
import io.quorate.InstanceStatus;
import io.quorate.NoEndpointsException;
import io.quorate.QuorateClient;
import io.quorate.RegisterOptions;
import io.quorate.testing.Policies;
import io.quorate.testing.TestServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.cloud.client.loadbalancer.LoadBalancerRequest;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.task.support.ContextPropagatingTaskDecorator;
import org.springframework.http.HttpEntity;
import org.springframework.http.HttpMethod;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;
import reactor.core.publisher.Flux;

/** The load-balanced clients of one application, against plain HTTP servers. */
@SuppressWarnings("removal") // RestTemplate
class OutgoingTest {
  private static ConfigurableApplicationContext application;
  private static QuorateClient client;

  private final String service = TestServer.unique("shop");
  private final List<AutoCloseable> servers = new ArrayList<>();
  private final AtomicInteger requests = new AtomicInteger();

  @EnableAutoConfiguration
  static class Clients {
    @Bean
    @LoadBalanced
    RestClient.Builder restClient() {
      return RestClient.builder();
    }

    @Bean
    RestClientProxyExchange gateway() {
      return new RestClientProxyExchange(RestClient.create());
    }

    /** On HttpURLConnection, which ignores interrupts. */
    @Bean
    @LoadBalanced
    RestTemplate restTemplate() {
      return new RestTemplate();
    }

    @Bean
    @LoadBalanced
    WebClient.Builder webClient() {
      return WebClient.builder();
    }
  }

  /** Like the bean that sends the requests of Spring Cloud Gateway on Spring MVC. */
  record RestClientProxyExchange(RestClient restClient) {}

  interface Shop {
    @RequestLine("GET")
    String get();

    @RequestLine("POST")
    String post();
  }

  enum Client {
    REST_CLIENT,
    REST_TEMPLATE,
    WEB_CLIENT,
    FEIGN;

    String send(HttpMethod method, String url) {
      return switch (this) {
        case REST_CLIENT -> rest().build().method(method).uri(url).retrieve().body(String.class);
        case REST_TEMPLATE ->
            application
                .getBean(RestTemplate.class)
                .exchange(url, method, HttpEntity.EMPTY, String.class)
                .getBody();
        case WEB_CLIENT ->
            web().method(method).uri(url).retrieve().bodyToMono(String.class).block();
        case FEIGN -> {
          Shop shop =
              Feign.builder()
                  .client(application.getBean(feign.Client.class))
                  .retryer(Retryer.NEVER_RETRY)
                  .target(Shop.class, url);
          yield method == HttpMethod.GET ? shop.get() : shop.post();
        }
      };
    }

    String get(String service) {
      return send(HttpMethod.GET, "http://" + service + "/items");
    }
  }

  @BeforeAll
  static void start() {
    application = Applications.builder(Clients.class, WebApplicationType.NONE, "web").run();
    client = application.getBean(QuorateClient.class);
  }

  @AfterAll
  static void stop() {
    application.close();
  }

  @AfterEach
  void stopServers() throws Exception {
    for (AutoCloseable server : servers) {
      server.close();
    }
  }

  @ParameterizedTest
  @EnumSource
  void routesByThePolicyAndPassesTheContextOn(Client http) throws Exception {
    serve("1", request -> respond(request, 200, "stable"));
    serve("2", request -> respond(request, 200, context(request)));
    Policies.apply(
        client,
        service,
        """
        subsets: {stable: version=1, canary: version=2}
        routes:
          - {name: beta, match: {labels: {group: [beta]}, path: {exact: /items}}, to: [{subset: canary}]}
          - {name: main, to: [{subset: stable}]}
        """);
    assertEquals("stable", http.get(service.toUpperCase(Locale.ROOT)));
    CallContext beta = CallContext.EMPTY.withLabel("group", "beta").withLane("blue");
    try (var scope = beta.withTrace("00-trace", null).attach()) {
      assertEquals("default/web lane=blue 00-trace", http.get(service));
    }
  }

  @ParameterizedTest
  @EnumSource
  void retriesAPostOnlyIfItWasNotSent(Client http) throws Exception {
    Class<? extends Exception> none =
        http == Client.FEIGN ? FeignException.ServiceUnavailable.class : NoEndpointsException.class;
    assertThrows(none, () -> http.get(service));
    register(refusingPort(), "0");
    for (int i = 0; i < 2; i++) {
      serve("1", request -> respond(request, requests.incrementAndGet() <= 2 ? 500 : 200, "ok"));
    }
    assertThrows(RuntimeException.class, () -> http.send(HttpMethod.POST, "http://" + service));
    assertEquals(1, requests.get());
    assertEquals("ok", http.get(service));
    assertEquals(3, requests.get());

    // In turn, some request goes to the refusing instance first.
    Policies.apply(client, service, "balance: {algorithm: weighted_round_robin}");
    for (int i = 0; i < 6; i++) {
      assertEquals("ok", http.send(HttpMethod.POST, "http://" + service));
    }
  }

  @ParameterizedTest
  @EnumSource
  void enforcesTheTimeoutOfEachAttempt(Client http) throws Exception {
    for (int i = 0; i < 2; i++) {
      serve("1", request -> requests.incrementAndGet());
    }
    Policies.apply(client, service, "call: {try_timeout: 100ms}");
    long picks = client.metrics().get("picks");
    assertTimesOut(() -> http.get(service));
    assertTrue(client.metrics().get("picks") >= picks + 2);
  }

  @ParameterizedTest
  @EnumSource
  void enforcesTheTimeoutOnTheBody(Client http) throws Exception {
    String large = "x".repeat(200_000);
    serve(
        "1",
        request -> {
          if (request.getRequestURI().getPath().equals("/large")) {
            respond(request, 200, large);
          } else {
            request.sendResponseHeaders(200, 0);
            request.getResponseBody().write('x');
            request.getResponseBody().flush();
          }
        });
    Policies.apply(client, service, "call: {timeout: 1m}");
    assertEquals(large, http.send(HttpMethod.GET, "http://" + service + "/large"));
    Policies.apply(client, service, "call: {timeout: 200ms}");
    assertTimesOut(() -> http.get(service));
  }

  @Test
  void sendsThePathAndTheQueryUnchanged() throws Exception {
    serve("1", request -> respond(request, 200, request.getRequestURI().toString()));
    String target = "/a%2Fb?q=a%20b&signature=YQ==&q=c";
    URI url = URI.create("http://" + service + target);
    assertEquals(target, rest().build().get().uri(url).retrieve().body(String.class));
    assertEquals(target, web().get().uri(url).retrieve().bodyToMono(String.class).block());
  }

  @Test
  void listsTheWorkersOfAnAddressOnce() {
    for (String id : List.of("127.0.0.1:80#1", "127.0.0.1:80#2", "own#1", "own#2")) {
      client.register(service, "127.0.0.1:80", new RegisterOptions().id(id));
    }
    eventually(() -> client.discover(service).instances().size() == 4);
    assertEquals(3, new QuorateDiscoveryClient(client).getInstances(service).size());
  }

  @Test
  void aLaterInterceptorStaysOnTheCallersThread() throws Exception {
    serve("1", request -> {});
    Policies.apply(client, service, "call: {timeout: 100ms}");
    List<Thread> threads = new ArrayList<>();
    RestClient http =
        rest()
            .requestFactory(new JdkClientHttpRequestFactory())
            .requestInterceptor(
                (request, body, next) -> {
                  threads.add(Thread.currentThread());
                  return next.execute(request, body);
                })
            .build();
    assertTimesOut(() -> http.get().uri("http://" + service).retrieve().body(String.class));
    assertEquals(List.of(Thread.currentThread()), threads);
  }

  @Test
  void theContextTravelsThroughReactorAndTaskDecorators() throws Exception {
    serve("1", request -> respond(request, 200, context(request)));
    CallContext blue = CallContext.EMPTY.withLane("blue");
    var response = web().get().uri("http://" + service).retrieve().bodyToMono(String.class);
    assertEquals(
        "default/web lane=blue null",
        response.contextWrite(reactor -> reactor.put(CallContext.class, blue)).block());

    List<CallContext> seen = new ArrayList<>();
    Runnable task = () -> seen.add(CallContext.current());
    Runnable decorated;
    try (var scope = blue.attach()) {
      decorated = new ContextPropagatingTaskDecorator().decorate(task);
    }
    decorated.run();
    task.run();
    assertEquals(List.of(blue, CallContext.EMPTY), seen);
  }

  @Test
  void aStreamedBodyIsSentOnce() throws Exception {
    for (int i = 0; i < 2; i++) {
      serve("1", request -> respond(request, 500, "" + requests.incrementAndGet()));
    }
    var streamed = web().put().uri("http://" + service).body(Flux.just("a", "b"), String.class);
    assertThrows(RuntimeException.class, () -> streamed.retrieve().toBodilessEntity().block());
    assertEquals(1, requests.get());
    var whole = web().put().uri("http://" + service).bodyValue("ab");
    assertThrows(RuntimeException.class, () -> whole.retrieve().toBodilessEntity().block());
    assertEquals(3, requests.get());
  }

  /** On Apache HttpClient, which Spring prefers. {@link TransportComparison} has the others. */
  @ParameterizedTest
  @EnumSource
  void theLibraryNeitherRepeatsNorRedirectsARequest(Client http) throws Exception {
    int elsewhere = listen(request -> respond(request, 200, "" + requests.addAndGet(100)));
    serve(
        "1",
        request -> {
          request.getResponseHeaders().set("location", "http://127.0.0.1:" + elsewhere + "/");
          respond(request, requests.incrementAndGet() == 1 ? 503 : 302, "moved");
        });
    assertThrows(RuntimeException.class, () -> http.send(HttpMethod.POST, "http://" + service));
    try {
      assertEquals("moved", http.get(service));
    } catch (FeignException notSuccessful) {
      assertEquals(302, notSuccessful.status());
    }
    assertEquals(2, requests.get());
  }

  @Test
  void theGatewaysLibraryRepeatsNoRequest() throws Exception {
    int port = listen(request -> respond(request, 503, "" + requests.incrementAndGet()));
    RestClient http = application.getBean(RestClientProxyExchange.class).restClient();
    var request = http.post().uri("http://127.0.0.1:" + port).retrieve();
    assertThrows(RuntimeException.class, request::toBodilessEntity);
    assertEquals(1, requests.get());
  }

  /** As Spring Cloud Gateway uses the balancer. */
  @Test
  void springCloudsOwnClientIsPickedAndReported() throws Exception {
    serve("good", request -> {});
    serve("bad", request -> {});
    Policies.apply(
        client,
        service,
        "balance: {algorithm: weighted_round_robin}\nbreaker: {consecutive_failures: 1}");
    LoadBalancerRequest<String> call =
        chosen -> {
          if (((QuorateServiceInstance) chosen).instance().version().equals("bad")) {
            requests.incrementAndGet();
            throw new IOException();
          }
          return "ok";
        };
    // In turn, every second request would fail if the failures were not reported.
    List<String> last = new ArrayList<>();
    eventually(
        () -> {
          try {
            last.add(application.getBean(LoadBalancerClient.class).execute(service, call));
          } catch (IOException failed) {
            last.clear();
          }
          return requests.get() > 0 && last.size() >= 8;
        });
  }

  @Test
  void discoveryListsTheInstancesThatTakeCalls() {
    assertNull(application.getBean(LoadBalancerClient.class).choose(service));
    client.register(service, "127.0.0.1:1", new RegisterOptions().status(InstanceStatus.DRAINING));
    client.register(service, "[::1]:2", new RegisterOptions().metadata("secure", "true"));
    eventually(() -> client.discover(service).instances().size() == 2);

    DiscoveryClient blocking = application.getBean(DiscoveryClient.class);
    List<ServiceInstance> instances = blocking.getInstances(service);
    assertEquals(
        List.of("https://[::1]:2"), instances.stream().map(one -> "" + one.getUri()).toList());
    assertTrue(blocking.getServices().contains(service));
    assertFalse(
        blocking.getServices().contains("web"), "an application without a port is not registered");
    var reactive = application.getBean(ReactiveDiscoveryClient.class);
    assertEquals(instances, reactive.getInstances(service).collectList().block());
    assertTrue(reactive.getServices().hasElement(service).block());
    assertEquals(instances.get(0), application.getBean(LoadBalancerClient.class).choose(service));
  }

  private static RestClient.Builder rest() {
    return application.getBean(RestClient.Builder.class).clone();
  }

  private static WebClient web() {
    return application.getBean(WebClient.Builder.class).build();
  }

  private static void assertTimesOut(Runnable request) {
    RuntimeException failure = assertThrows(RuntimeException.class, request::run);
    assertInstanceOf(
        PolicyTimeoutException.class, NestedExceptionUtils.getMostSpecificCause(failure));
    assertFalse(Thread.interrupted());
  }

  private void serve(String version, HttpHandler handler) throws IOException {
    register(listen(handler), version);
  }

  private int refusingPort() throws IOException {
    Socket refusing = new Socket();
    servers.add(refusing);
    refusing.bind(new InetSocketAddress("127.0.0.1", 0));
    return refusing.getLocalPort();
  }

  private int listen(HttpHandler handler) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    server.createContext("/", handler);
    server.start();
    servers.add(() -> server.stop(0));
    return server.getAddress().getPort();
  }

  private void register(int port, String version) {
    client.register(service, "127.0.0.1:" + port, new RegisterOptions().version(version));
    eventually(
        () -> client.discover(service).instances().stream().anyMatch(one -> one.port() == port));
  }

  private static String context(HttpExchange request) {
    return String.join(
        " ",
        Stream.of("quorate-caller", "baggage", "traceparent")
            .map(request.getRequestHeaders()::getFirst)
            .toList());
  }

  private static void respond(HttpExchange request, int status, String text) throws IOException {
    try (request) {
      request.getRequestBody().readAllBytes();
      request.sendResponseHeaders(status, 0);
      request.getResponseBody().write(text.getBytes(UTF_8));
    }
  }
}
