package io.quorate.spring;

import io.quorate.Serving;
import org.springframework.http.server.reactive.HttpHandler;
import org.springframework.http.server.reactive.HttpHandlerDecoratorFactory;

/**
 * Shows the drain a WebFlux application's calls, and makes their callers drop the connection.
 *
 * @param hasHttp2 HTTP/2 forbids the header, and WebFlux does not show a request's protocol
 */
record ReactiveDrain(QuorateRegistration registration, boolean hasHttp2)
    implements HttpHandlerDecoratorFactory {
  @Override
  public HttpHandler apply(HttpHandler next) {
    return (request, response) -> {
      Serving.noteCall();
      if (registration.isDraining()
          && !hasHttp2
          && request.getHeaders().getFirst("Upgrade") == null) {
        response.getHeaders().set("Connection", "close");
      }
      return next.handle(request, response);
    };
  }
}
