package io.quorate.spring;

import feign.Response;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.util.List;
import java.util.Objects;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.client.ClientHttpResponse;

/** OpenFeign's response in Spring's terms, and back. */
record FeignResponse(Response response) implements ClientHttpResponse {
  /** The original, with the body that {@code sent} allows to be read. */
  static Response unwrap(ClientHttpResponse sent) throws IOException {
    if (!(sent instanceof LimitedResponse limited)) {
      return ((FeignResponse) sent).response;
    }
    Response original = unwrap(limited.unlimited());
    if (original.body() == null) {
      return original;
    }
    InputStream body =
        new FilterInputStream(limited.getBody()) {
          @Override
          public void close() {
            limited.close();
          }
        };
    return original.toBuilder().body(body, original.body().length()).build();
  }

  @Override
  public HttpStatusCode getStatusCode() {
    return HttpStatusCode.valueOf(response.status());
  }

  @Override
  public String getStatusText() {
    return Objects.requireNonNullElse(response.reason(), "");
  }

  @Override
  public HttpHeaders getHeaders() {
    HttpHeaders headers = new HttpHeaders();
    response.headers().forEach((name, values) -> headers.addAll(name, List.copyOf(values)));
    return headers;
  }

  @Override
  public InputStream getBody() throws IOException {
    return response.body() == null
        ? InputStream.nullInputStream()
        : response.body().asInputStream();
  }

  @Override
  public void close() {
    response.close();
  }
}
