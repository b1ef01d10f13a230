package io.quorate.spring;

import io.quorate.Outcome;
import io.quorate.Verdict;
import io.quorate.adapter.Attempt;
import java.net.URI;
import java.util.Map;
import java.util.regex.Pattern;
import org.springframework.cloud.client.loadbalancer.LoadBalancerUriTools;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpStatusCode;

/**
 * The instance of one HTTP attempt, which carries the attempt through Spring Cloud to its report.
 */
final class PickedInstance extends QuorateServiceInstance {
  /** The exceptions of Reactor Netty and Apache HttpClient for the caller's own full pool. */
  private static final Pattern POOL_EXHAUSTED =
      Pattern.compile("PoolAcquire|ConnectionRequestTimeout");

  private final Attempt attempt;

  PickedInstance(String service, Attempt attempt) {
    super(service, attempt.pick().instance());
    this.attempt = attempt;
  }

  Attempt attempt() {
    return attempt;
  }

  /** The URL with this instance in place of the service. */
  URI direct(URI url) {
    // Spring Cloud encodes the path and the query again if, for example, a value contains "=".
    URI origin = LoadBalancerUriTools.reconstructURI(this, url);
    String target = url.getRawPath() + (url.getRawQuery() == null ? "" : "?" + url.getRawQuery());
    return URI.create(origin.getScheme() + "://" + origin.getRawAuthority() + target);
  }

  /** Sets the caller's name, the baggage and the trace. */
  void setHeaders(HttpHeaders headers) {
    HeaderAccess.apply(headers, attempt.headers());
  }

  /** Reports the head of a response. */
  Verdict responded(HttpStatusCode status, HttpHeaders headers) {
    Verdict verdict = Verdict.ofHttp(status.value(), headers::getFirst);
    attempt.end(
        verdict,
        status.value() >= 400 ? String.valueOf(status.value()) : null,
        Map.of("http.response.status_code", status.value()));
    return verdict;
  }

  /** Reports that no response came. */
  void failed(Throwable failure, Outcome outcome) {
    if (POOL_EXHAUSTED.matcher(typeOf(failure)).find()) {
      attempt.release();
    } else {
      attempt.end(Verdict.of(outcome), typeOf(failure), Map.of());
    }
  }

  static Outcome outcomeOf(Throwable failure) {
    Outcome known = Outcome.of(failure);
    // Netty's timeouts extend none of the JDK's.
    return known == Outcome.FAIL && typeOf(failure).endsWith("TimeoutException")
        ? Outcome.TIMEOUT
        : known;
  }

  private static String typeOf(Throwable failure) {
    return NestedExceptionUtils.getMostSpecificCause(failure).getClass().getName();
  }
}
