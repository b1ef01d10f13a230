package io.quorate.spring;

import io.quorate.CallContext;
import io.quorate.ErrorCode;
import io.quorate.Outcome;
import io.quorate.Pick;
import io.quorate.QuorateException;
import io.quorate.Service;
import io.quorate.adapter.Attempts;
import io.quorate.adapter.Caller;
import io.quorate.adapter.Headers;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import reactor.core.publisher.Mono;

/** One HTTP request to a service, for all of Spring's clients: its picks, spans and retries. */
final class Exchange {
  /** A second time does no more than the first (RFC 9110, 9.2.2). */
  private static final Set<String> IDEMPOTENT =
      Set.of("GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE");

  private final Service host;
  private final String method;
  private final URI url;
  private final String path;
  private final Attempts attempts;
  private String service = "";

  /** {@code host} names the service, in any letter case. */
  Exchange(
      Caller caller,
      @Nullable String host,
      String method,
      URI url,
      Headers headers,
      CallContext context) {
    if (host == null) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT,
          "the URL of a load-balanced request needs a service's name as its host, as in"
              + " http://shop/items; java.net.URI allows no underscore in a host");
    }
    this.host = caller.client().service(host);
    this.method = method;
    this.url = url;
    path = url.getRawPath() == null || url.getRawPath().isEmpty() ? "/" : url.getRawPath();
    attempts = caller.attempts(method, path, headers, context);
  }

  /** The first attempt. It waits only for the first view of the service. */
  PickedInstance first() {
    return first(host.matchHost().orElseGet(host::findHost), null);
  }

  /** The reactive form of {@link #first()}, which avoids the instance with this id if it can. */
  Mono<PickedInstance> firstLater(@Nullable String avoided) {
    return Mono.justOrEmpty(host.matchHost())
        .switchIfEmpty(Mono.fromFuture(() -> host.findHostAsync()))
        .map(name -> first(name, avoided));
  }

  /** The next attempt, if the last one's outcome, the rules and the budget allow one. */
  Optional<PickedInstance> retry(PickedInstance last, Outcome outcome) {
    return attempts
        .retry(last.attempt().pick(), outcome, IDEMPOTENT.contains(method))
        .map(this::begin);
  }

  /** Reports an attempt that got no response, and returns the retry, if there is one. */
  Optional<PickedInstance> failed(PickedInstance last, Throwable failure, boolean repeatable) {
    Outcome outcome = last.failed(failure);
    // A timeout that is not the policy's is final.
    boolean isFinal = outcome == Outcome.TIMEOUT && !(failure instanceof PolicyTimeoutException);
    return repeatable && !isFinal ? retry(last, outcome) : Optional.empty();
  }

  /** The policy's limit for the head of the next response. */
  Optional<Duration> attemptTimeout() {
    return attempts.attemptTimeout();
  }

  /** The policy's limit for the end of the response. */
  Optional<Duration> remaining() {
    return attempts.remaining();
  }

  private PickedInstance first(String name, @Nullable String avoided) {
    service = name;
    Pick pick = attempts.pick(name);
    Optional<Pick> other =
        pick.id().equals(avoided) ? attempts.another(List.of(avoided)) : Optional.empty();
    other.ifPresent(better -> pick.close());
    return begin(other.orElse(pick));
  }

  private PickedInstance begin(Pick pick) {
    Map<String, Object> attributes = new HashMap<>();
    attributes.put("http.request.method", method);
    // Without the query, which may have a signature.
    attributes.put("url.full", url.getScheme() + "://" + service + path);
    if (attempts.retried() > 0) {
      attributes.put("http.request.resend_count", attempts.retried());
    }
    return new PickedInstance(service, attempts.begin(pick, method, attributes));
  }
}
