package io.quorate.spring;

import io.quorate.testing.TestServer;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.concurrent.CompletableFuture;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;

/** Starts real Spring Boot applications on the shared server, and calls them from outside. */
final class Applications {
  private static final HttpClient HTTP =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  private Applications() {}

  static SpringApplicationBuilder builder(Class<?> source, WebApplicationType type, String name) {
    return new SpringApplicationBuilder(source)
        .web(type)
        .registerShutdownHook(false)
        .properties(
            "spring.main.banner-mode=off",
            "logging.level.root=warn",
            "spring.application.name=" + name,
            "server.address=127.0.0.1",
            "server.port=0",
            "quorate.endpoints=" + TestServer.shared().address(),
            "quorate.request-timeout=60s");
  }

  /** {@code headers}: names and values in turn. */
  static CompletableFuture<HttpResponse<String>> get(
      ConfigurableApplicationContext application, String path, String... headers) {
    String port = application.getEnvironment().getProperty("local.server.port");
    var request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path));
    if (headers.length > 0) {
      request.headers(headers);
    }
    return HTTP.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString());
  }
}
