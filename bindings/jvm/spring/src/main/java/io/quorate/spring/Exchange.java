package io.quorate.spring;

import io.quorate.CallAttempts;
import io.quorate.CallContext;
import io.quorate.Outcome;
import io.quorate.Pick;
import io.quorate.Service;
import io.quorate.Verdict;
import io.quorate.adapter.Attempts;
import io.quorate.adapter.Caller;
import io.quorate.adapter.Headers;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;
import reactor.core.publisher.Mono;

/** One HTTP request to a service, for all of Spring's clients: its picks, spans and retries. */
final class Exchange {
  private final Service host;
  private final String method;
  private final URI url;
  private final String path;
  private final Attempts attempts;
  private String service = "";

  Exchange(
      Caller caller, Service host, String method, URI url, Headers headers, CallContext context) {
    this.host = host;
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

  /** The next attempt, if the last one's response, the rules and the budget allow one. */
  Optional<PickedInstance> retry(PickedInstance last, Verdict verdict) {
    return retry(last, verdict, false);
  }

  /** Reports an attempt that got no response, and returns the retry, if there is one. */
  Optional<PickedInstance> failed(PickedInstance last, Throwable failure, boolean repeatable) {
    Outcome outcome = PickedInstance.outcomeOf(failure);
    last.failed(failure, outcome);
    boolean expired = failure instanceof PolicyTimeoutException;
    return repeatable ? retry(last, Verdict.of(outcome), expired) : Optional.empty();
  }

  /** The policy's limit for the head of the next response. */
  Optional<Duration> attemptTimeout() {
    return attempts.attemptTimeout();
  }

  /** The policy's limit for the end of the response. */
  Optional<Duration> remaining() {
    return attempts.remaining();
  }

  private Optional<PickedInstance> retry(PickedInstance last, Verdict verdict, boolean expired) {
    return attempts
        .retry(last.attempt().pick(), verdict, CallAttempts.isIdempotent(method), expired)
        .map(this::begin);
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
