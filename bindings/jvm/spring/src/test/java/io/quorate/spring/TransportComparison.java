package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import feign.Request;
import io.quorate.QuorateClient;
import io.quorate.testing.TestServer;
import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.restclient.autoconfigure.RestClientBuilderConfigurer;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.http.HttpEntity;
import org.springframework.http.HttpMethod;
import org.springframework.http.client.reactive.ClientHttpConnector;
import org.springframework.web.client.NoOpResponseErrorHandler;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.BodyInserters;
import org.springframework.web.reactive.function.client.WebClient;
import reactor.core.publisher.Mono;

/**
 * An application with one HTTP library on its class path, judged by the requests that the called
 * service and an outside host receive. {@code make verify-spring} runs this.
 */
@SuppressWarnings("removal") // RestTemplate
class TransportComparison {
  /** Each library's part of its jars' paths. */
  private static final Map<String, String> LIBRARIES =
      Map.of(
          "apache", "httpcomponents|feign-hc5",
          "jetty", "eclipse/jetty",
          "reactor", "netty",
          "okhttp", "okhttp");

  private static final List<String> CLIENTS =
      List.of("plain", "boot", "template", "web", "bootWeb", "feign");

  /** A method, and the status that it gets. The service drops the connection for 0. */
  private static final List<String> CALLS =
      List.of("POST/503", "GET/429", "POST/0", "GET/302", "POST/307");

  private static final List<String> CLASS_PATH =
      List.of(System.getProperty("java.class.path").split(File.pathSeparator));

  /** Only Boot 3's OpenFeign knows OkHttp. */
  static Stream<String> libraries() {
    boolean hasOkHttp = CLASS_PATH.stream().anyMatch(jar -> jar.contains("feign-okhttp"));
    return Stream.of("jdk", "simple", "apache", "jetty", "reactor", "okhttp")
        .filter(library -> hasOkHttp || !library.equals("okhttp"));
  }

  @ParameterizedTest
  @MethodSource("libraries")
  void eachRequestIsSentOnceAndOnlyToTheService(String library) throws Exception {
    String service = TestServer.unique("orders");
    List<String> received = new CopyOnWriteArrayList<>();
    List<String> outside = new CopyOnWriteArrayList<>();
    HttpServer elsewhere = listen(outside, 0);
    HttpServer instance = listen(received, elsewhere.getAddress().getPort());
    try (QuorateClient client = TestServer.shared().client()) {
      String address = "127.0.0.1:" + instance.getAddress().getPort();
      client.register(service, address);
      eventually(() -> !client.discover(service).instances().isEmpty());
      Process application = start(library, service, address);
      String output = new String(application.getInputStream().readAllBytes());
      assertEquals(0, application.waitFor(), output);

      List<String> expected = new ArrayList<>();
      CLIENTS.forEach(name -> CALLS.forEach(call -> expected.add("/" + name + "/" + call)));
      expected.forEach(path -> assertTrue(output.contains(path + " gave " + status(path)), output));
      expected.add("/unbalanced/GET/302");
      assertEquals(expected, received);
      assertEquals(List.of("/unbalanced/200"), outside);
    } finally {
      instance.stop(0);
      elsewhere.stop(0);
    }
  }

  private static Process start(String library, String service, String address) throws IOException {
    List<String> jars = new ArrayList<>(CLASS_PATH);
    LIBRARIES.forEach(
        (name, part) -> {
          if (!name.equals(library)) {
            jars.removeIf(Pattern.compile(part).asPredicate());
          }
        });
    String factory = library.equals("simple") ? "simple" : "";
    return new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin/java").toString(),
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-Xverify:none",
            "-cp",
            String.join(File.pathSeparator, jars),
            "-Dquorate.library=" + System.getProperty("quorate.library"),
            "-Dquorate.endpoints=" + TestServer.shared().address(),
            "-Dspring.http.client.factory=" + factory,
            "-Dspring.http.clients.imperative.factory=" + factory,
            "-Dspring.cloud.openfeign.okhttp.enabled=true",
            Application.class.getName(),
            service,
            address)
        .redirectErrorStream(true)
        .start();
  }

  private static int status(String path) {
    return Integer.parseInt(path.substring(path.lastIndexOf('/') + 1));
  }

  private static HttpServer listen(List<String> paths, int redirectPort) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    server.createContext("/", request -> respond(request, paths, redirectPort));
    server.start();
    return server;
  }

  private static void respond(HttpExchange request, List<String> paths, int redirectPort)
      throws IOException {
    try (request) {
      String path = request.getRequestURI().getPath();
      paths.add(path);
      request.getRequestBody().readAllBytes();
      String target = "http://127.0.0.1:%d/%s/200".formatted(redirectPort, path.split("/")[1]);
      request.getResponseHeaders().set("location", target);
      request.getResponseHeaders().set("retry-after", "1");
      if (status(path) > 0) {
        request.sendResponseHeaders(status(path), -1);
      }
    }
  }

  /** The guide's clients. It prints the status of each call, or 0. */
  @EnableAutoConfiguration
  static class Application {
    interface Sender {
      int send(HttpMethod method, URI url, byte[] body) throws IOException;
    }

    @Bean
    @LoadBalanced
    RestClient.Builder plain() {
      return RestClient.builder();
    }

    /** Its transport comes from a builder that is not load-balanced. */
    @Bean
    @LoadBalanced
    RestClient.Builder boot(RestClient unbalanced) {
      return unbalanced.mutate();
    }

    @Bean
    RestClient unbalanced(RestClientBuilderConfigurer configurer) {
      return configurer.configure(RestClient.builder()).build();
    }

    @Bean
    @LoadBalanced
    RestTemplate template() {
      var template = new RestTemplate();
      template.setErrorHandler(new NoOpResponseErrorHandler());
      return template;
    }

    @Bean
    @LoadBalanced
    WebClient.Builder web() {
      return WebClient.builder();
    }

    @Bean
    @LoadBalanced
    WebClient.Builder bootWeb(ClientHttpConnector connector) {
      return WebClient.builder().clientConnector(connector);
    }

    public static void main(String[] arguments) {
      var beans =
          new SpringApplicationBuilder(Application.class)
              .web(WebApplicationType.NONE)
              .properties("logging.level.root=warn", "quorate.request-timeout=60s")
              .run();
      senders(beans)
          .forEach(
              (name, sender) -> {
                for (String call : CALLS) {
                  var url = URI.create("http://%s/%s/%s".formatted(arguments[0], name, call));
                  System.out.println(url.getPath() + " gave " + send(sender, call, url));
                }
              });
      String direct = "http://" + arguments[1] + "/unbalanced/GET/302";
      beans.getBean(RestClient.class).get().uri(direct).retrieve().toBodilessEntity();
      System.exit(0);
    }

    private static String send(Sender sender, String call, URI url) {
      HttpMethod method = HttpMethod.valueOf(call.split("/")[0]);
      try {
        return "" + sender.send(method, url, new byte[method == HttpMethod.POST ? 2 : 0]);
      } catch (IOException | RuntimeException failure) {
        return "0, by " + failure;
      }
    }

    private static Map<String, Sender> senders(ApplicationContext beans) {
      Map<String, Sender> all = new LinkedHashMap<>();
      all.put("plain", rest(beans.getBean("plain", RestClient.Builder.class)));
      // An interceptor after the starter's hides the transport.
      all.put(
          "boot",
          rest(
              beans
                  .getBean("boot", RestClient.Builder.class)
                  .requestInterceptor((request, body, next) -> next.execute(request, body))));
      RestTemplate template = beans.getBean(RestTemplate.class);
      all.put(
          "template",
          (method, url, body) ->
              template
                  .exchange(url, method, new HttpEntity<>(body), Void.class)
                  .getStatusCode()
                  .value());
      all.put("web", web(beans.getBean("web", WebClient.Builder.class)));
      all.put(
          "bootWeb",
          web(
              beans
                  .getBean("bootWeb", WebClient.Builder.class)
                  .filter((request, next) -> next.exchange(request))));
      feign.Client feign = beans.getBean(feign.Client.class);
      all.put(
          "feign",
          (method, url, body) -> {
            var verb = Request.HttpMethod.valueOf(method.name());
            byte[] content = body.length == 0 ? null : body;
            var request = Request.create(verb, url.toString(), Map.of(), content, null, null);
            try (var response = feign.execute(request, new Request.Options())) {
              return response.status();
            }
          });
      return all;
    }

    private static Sender rest(RestClient.Builder builder) {
      RestClient client = builder.build();
      return (method, url, body) ->
          client
              .method(method)
              .uri(url)
              .body(body)
              .exchange((request, response) -> response.getStatusCode().value());
    }

    private static Sender web(WebClient.Builder builder) {
      WebClient client = builder.build();
      return (method, url, body) ->
          client
              .method(method)
              .uri(url)
              // Before JDK 21, an empty buffer ends a chunked body twice (JDK-8308024).
              .body(body.length == 0 ? BodyInserters.empty() : BodyInserters.fromValue(body))
              .exchangeToMono(response -> Mono.just(response.statusCode().value()))
              .block();
    }
  }
}
