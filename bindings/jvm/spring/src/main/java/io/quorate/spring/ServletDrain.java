package io.quorate.spring;

import io.quorate.Serving;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpFilter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;

/** Shows the drain a servlet application's calls, and makes their callers drop the connection. */
final class ServletDrain extends HttpFilter {
  private final QuorateRegistration registration;

  ServletDrain(QuorateRegistration registration) {
    this.registration = registration;
  }

  @Override
  protected void doFilter(
      HttpServletRequest request, HttpServletResponse response, FilterChain next)
      throws IOException, ServletException {
    Serving.noteCall();
    // HTTP/2 forbids the header, and an upgrade needs it for itself.
    if (registration.isDraining()
        && request.getProtocol().equals("HTTP/1.1")
        && request.getHeader("Upgrade") == null) {
      response.setHeader("Connection", "close");
    }
    next.doFilter(request, response);
  }
}
