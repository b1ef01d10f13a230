package io.quorate.spring;

import static io.quorate.Verdict.REFUSED_HEADER;

import io.quorate.Served;
import io.quorate.adapter.Provider;
import jakarta.servlet.ServletOutputStream;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import java.io.IOException;
import java.io.PrintWriter;

/** Marks a servlet's response that passes a refusal on, and notes when its body begins. */
final class MarkingResponse extends HttpServletResponseWrapper {
  private final Provider.Incoming request;
  private final Served served;

  MarkingResponse(HttpServletResponse response, Provider.Incoming request, Served served) {
    super(response);
    this.request = request;
    this.served = served;
  }

  @Override
  public ServletOutputStream getOutputStream() throws IOException {
    served.beginResponse();
    return super.getOutputStream();
  }

  @Override
  public PrintWriter getWriter() throws IOException {
    served.beginResponse();
    return super.getWriter();
  }

  @Override
  public void setStatus(int status) {
    mark(status);
    super.setStatus(status);
  }

  @Override
  public void sendError(int status) throws IOException {
    mark(status);
    super.sendError(status);
  }

  @Override
  public void sendError(int status, String message) throws IOException {
    mark(status);
    super.sendError(status, message);
  }

  /** Spring adds a handler's headers after its status. The handler's own mark replaces ours. */
  @Override
  public void addHeader(String name, String value) {
    if (REFUSED_HEADER.equalsIgnoreCase(name)) {
      setHeader(name, value);
    } else {
      super.addHeader(name, value);
    }
  }

  private void mark(int status) {
    request
        .mark(status)
        .filter(mark -> !containsHeader(REFUSED_HEADER))
        .ifPresent(mark -> setHeader(REFUSED_HEADER, mark));
  }
}
