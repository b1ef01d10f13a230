package io.quorate.spring;

import static io.quorate.Verdict.REFUSED_HEADER;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.Admission;
import io.quorate.Call;
import io.quorate.CallContext;
import io.quorate.QuorateException;
import io.quorate.Served;
import io.quorate.adapter.Provider;
import io.quorate.adapter.Rejection;
import java.net.InetSocketAddress;
import java.security.cert.X509Certificate;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.server.reactive.HttpHandler;
import org.springframework.http.server.reactive.HttpHandlerDecoratorFactory;
import org.springframework.http.server.reactive.ServerHttpRequest;
import org.springframework.http.server.reactive.ServerHttpResponse;
import org.springframework.http.server.reactive.SslInfo;
import reactor.core.publisher.Mono;

/**
 * Admits and reports the requests of a WebFlux application, and puts their {@link CallContext} into
 * Reactor's. Unlike a {@code WebFilter}, it runs before the tracer reads an outsider's baggage.
 *
 * <p>The actuator's separate server inherits this bean, so requests to its port are passed on.
 */
record ReactiveAdmission(Provider<ServerHttpRequest> provider, String basePath, int managementPort)
    implements HttpHandlerDecoratorFactory {

  @Override
  public HttpHandler apply(HttpHandler next) {
    return (request, response) -> {
      InetSocketAddress local = request.getLocalAddress();
      return local != null && local.getPort() == managementPort
          ? next.handle(request, response)
          : Mono.defer(() -> receive(request, response, next));
    };
  }

  private Mono<Void> receive(
      ServerHttpRequest request, ServerHttpResponse response, HttpHandler next) {
    String path = RoutedPath.of(request.getPath().pathWithinApplication().value(), basePath);
    Served served = provider.begin(path);
    Mono<Void> handled = Mono.defer(() -> handle(request, path, response, next, served));
    return orReject(provider.policyKnown(path), handled, response, served)
        .doOnError(failure -> ServedFailure.report(served, failure))
        .doFinally(signal -> served.end());
  }

  private Mono<Void> handle(
      ServerHttpRequest request,
      String path,
      ServerHttpResponse response,
      HttpHandler next,
      Served served) {
    Provider.Incoming incoming =
        provider.read(
            request,
            request.getMethod().name(),
            path,
            name -> HeaderAccess.get(request.getHeaders(), name),
            peer(request.getSslInfo()));
    ServerHttpRequest rewritten =
        request
            .mutate()
            .headers(headers -> HeaderAccess.apply(headers, incoming.headers()))
            .build();
    Mono<Void> handled =
        Mono.defer(() -> next.handle(rewritten, marking(response, incoming, served)))
            .contextWrite(context -> context.put(CallContext.class, incoming.context()));
    return incoming.call().map(call -> admit(call, handled, response, served)).orElse(handled);
  }

  /** Marks a response that passes a refusal on, and notes it for the report. */
  private static ServerHttpResponse marking(
      ServerHttpResponse response, Provider.Incoming request, Served served) {
    response.beforeCommit(
        () -> {
          HttpStatusCode code = response.getStatusCode();
          int status = code == null ? 200 : code.value();
          request
              .mark(status)
              .filter(mark -> response.getHeaders().getFirst(REFUSED_HEADER) == null)
              .ifPresent(mark -> response.getHeaders().set(REFUSED_HEADER, mark));
          served.respond(status, name -> response.getHeaders().getFirst(name) != null);
          return Mono.empty();
        });
    return response;
  }

  private Mono<Void> admit(
      Call call, Mono<Void> handled, ServerHttpResponse response, Served served) {
    CompletableFuture<Admission> admission = provider.admitAsync(call);
    return orReject(admission, handled, response, served)
        .doFinally(signal -> admission.thenAccept(Admission::release));
  }

  /** Only a failure of {@code check} is a rejection; one of {@code then} is the application's. */
  private static Mono<Void> orReject(
      CompletableFuture<?> check, Mono<Void> then, ServerHttpResponse response, Served served) {
    return Mono.fromFuture(check)
        .thenReturn(then)
        .onErrorResume(
            QuorateException.class, failure -> Mono.just(reject(response, failure, served)))
        .flatMap(result -> result);
  }

  private static Mono<Void> reject(
      ServerHttpResponse response, QuorateException failure, Served served) {
    Rejection rejection = Rejection.ofHttp(failure);
    rejection.report(served);
    response.setRawStatusCode(rejection.status());
    response.getHeaders().setAll(rejection.headers());
    return response.writeWith(
        Mono.just(response.bufferFactory().wrap(rejection.body().getBytes(UTF_8))));
  }

  private static @Nullable X509Certificate peer(@Nullable SslInfo tls) {
    X509Certificate[] chain = tls == null ? null : tls.getPeerCertificates();
    return chain == null || chain.length == 0 ? null : chain[0];
  }
}
