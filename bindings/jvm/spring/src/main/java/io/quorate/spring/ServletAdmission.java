package io.quorate.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.Admission;
import io.quorate.CallContext;
import io.quorate.QuorateException;
import io.quorate.Served;
import io.quorate.adapter.Provider;
import io.quorate.adapter.Rejection;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpFilter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.security.cert.X509Certificate;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * Admits and reports a servlet application's requests, and runs them in their {@link CallContext}.
 */
final class ServletAdmission extends HttpFilter {
  private static final String CONTEXT = CallContext.class.getName();
  private static final String CERTIFICATES = "jakarta.servlet.request.X509Certificate";

  private final Provider<HttpServletRequest> provider;

  ServletAdmission(Provider<HttpServletRequest> provider) {
    this.provider = provider;
  }

  @Override
  protected void doFilter(
      HttpServletRequest request, HttpServletResponse response, FilterChain next)
      throws IOException, ServletException {
    if (request.getDispatcherType() != DispatcherType.REQUEST) {
      // An asynchronous request continues on another thread.
      CallContext context =
          request.getAttribute(CONTEXT) instanceof CallContext kept ? kept : CallContext.EMPTY;
      try (var scope = context.attach()) {
        next.doFilter(request, response);
      }
      return;
    }
    String path = RoutedPath.of(request.getRequestURI(), request.getContextPath());
    Served served = provider.begin(path);
    Provider.Incoming incoming;
    Optional<Admission> admission;
    try {
      provider.awaitPolicy(path);
      incoming =
          provider.read(
              request,
              request.getMethod(),
              path,
              name -> Collections.list(request.getHeaders(name)),
              request.getAttribute(CERTIFICATES) instanceof X509Certificate[] chain
                      && chain.length > 0
                  ? chain[0]
                  : null);
      admission = incoming.call().map(provider::admit);
    } catch (QuorateException failure) {
      Rejection rejection = Rejection.ofHttp(failure);
      rejection.report(served);
      response.setStatus(rejection.status());
      rejection.headers().forEach(response::setHeader);
      response.getOutputStream().write(rejection.body().getBytes(UTF_8));
      return;
    }
    request.setAttribute(CONTEXT, incoming.context());
    var ending = new Ending(admission, served, response);
    try (var scope = incoming.context().attach()) {
      var marking = new MarkingResponse(response, incoming, served);
      next.doFilter(new Rewritten(request, incoming.headers(), marking), marking);
    } catch (IOException | ServletException | RuntimeException | Error failure) {
      ServedFailure.report(served, failure);
      throw failure;
    } finally {
      if (request.isAsyncStarted()) {
        request.getAsyncContext().addListener(ending);
      } else {
        ending.end();
      }
    }
  }

  /** The container also completes a request after its timeout or error. */
  private record Ending(Optional<Admission> admission, Served served, HttpServletResponse response)
      implements AsyncListener {
    void end() {
      admission.ifPresent(Admission::release);
      served.respond(response.getStatus(), response::containsHeader).end();
    }

    @Override
    public void onComplete(AsyncEvent event) {
      end();
    }

    @Override
    public void onStartAsync(AsyncEvent event) {
      event.getAsyncContext().addListener(this);
    }

    @Override
    public void onTimeout(AsyncEvent event) {}

    @Override
    public void onError(AsyncEvent event) {
      ServedFailure.report(served, event.getThrowable());
    }
  }

  /** Shows the application the established caller, and the lane in force. */
  private static final class Rewritten extends HttpServletRequestWrapper {
    private final Map<String, String> replaced;
    private final MarkingResponse response;

    Rewritten(HttpServletRequest request, Map<String, String> replaced, MarkingResponse response) {
      super(request);
      this.replaced = replaced;
      this.response = response;
    }

    /** The container would continue with its own request and response, without these wrappers. */
    @Override
    public AsyncContext startAsync() {
      return startAsync(this, response);
    }

    @Override
    public @Nullable String getHeader(String name) {
      String value = replacement(name);
      return value == null ? super.getHeader(name) : value.isEmpty() ? null : value;
    }

    @Override
    public Enumeration<String> getHeaders(String name) {
      String value = replacement(name);
      return value == null
          ? super.getHeaders(name)
          : Collections.enumeration(value.isEmpty() ? List.of() : List.of(value));
    }

    @Override
    public Enumeration<String> getHeaderNames() {
      List<String> names = Collections.list(super.getHeaderNames());
      names.removeIf(name -> replacement(name) != null);
      replaced.keySet().stream().filter(name -> getHeader(name) != null).forEach(names::add);
      return Collections.enumeration(names);
    }

    private @Nullable String replacement(String name) {
      return replaced.get(name.toLowerCase(Locale.ROOT));
    }
  }
}
