package io.quorate.adapter;

import io.quorate.Baggage;
import io.quorate.Call;
import io.quorate.CallContext;
import io.quorate.Outcome;
import io.quorate.Pick;
import io.quorate.QuorateException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The instances that one request is sent to: each a different one, by the rules of the first pick.
 * Not thread-safe.
 */
public final class Attempts {
  private final Caller caller;
  private final String method;
  private final String path;
  private final Map<String, String> labels;
  private final Map<String, String> trace;
  private final Tracing.Parent parent;
  private final String baggage;
  private final List<String> failed = new ArrayList<>();
  private String service = "";

  /** Its timeouts and retry rules hold for the whole request, even if the policy changes. */
  private @Nullable Pick first;

  /** The time of the first pick: the policy does not limit the wait for a service's first view. */
  private long began;

  Attempts(Caller caller, String method, String path, Headers own, CallContext context) {
    this.caller = caller;
    this.method = method;
    this.path = path;
    labels = context.labels();
    boolean inherits = own.text(Headers.TRACEPARENT).isEmpty();
    trace =
        Map.of(
            Headers.TRACEPARENT,
            inherits ? context.traceparent().orElse("") : own.text(Headers.TRACEPARENT),
            Headers.TRACESTATE,
            inherits ? context.tracestate().orElse("") : own.text(Headers.TRACESTATE));
    parent = caller.tracing().parent(trace);
    // The tracer may have read its baggage before an entry point removed an outsider's lane.
    String inherited = Baggage.merge(context.baggage(), Baggage.withLane(parent.baggage(), null));
    baggage = Baggage.merge(own.text(Headers.BAGGAGE), inherited);
  }

  /**
   * An instance that has not failed this request, unless there is no other.
   *
   * @throws QuorateException if the service has no instance for the request
   */
  public Pick pick(String service) {
    this.service = service;
    Pick pick = pickExcept(failed);
    if (first == null) {
      first = pick;
      began = System.nanoTime();
    }
    return pick;
  }

  /**
   * After {@link #pick}, an instance that has not failed and whose id is not in {@code skipped}.
   */
  public Optional<Pick> another(Collection<String> skipped) {
    List<String> excluded = new ArrayList<>(failed);
    excluded.addAll(skipped);
    try {
      Pick pick = pickExcept(excluded);
      if (!excluded.contains(pick.id())) {
        return Optional.of(pick);
      }
      pick.close();
    } catch (QuorateException none) {
      // The caller keeps the result that it has.
    }
    return Optional.empty();
  }

  /** Another instance after {@code last} had this outcome, if the rules and the budget allow it. */
  public Optional<Pick> retry(Pick last, Outcome outcome, boolean idempotent) {
    if (outcome == Outcome.OK
        || first == null
        || !first.shouldRetry(
            outcome, failed.size() + 1, elapsed(), idempotent, caller.retries())) {
      return Optional.empty();
    }
    failed.add(last.id());
    Optional<Pick> next = another(List.of());
    // The budget comes last, because the check spends it.
    if (next.isPresent() && !caller.client().mayRetry(service)) {
      next.get().close();
      return Optional.empty();
    }
    return next;
  }

  /** The number of retries so far. */
  public int retried() {
    return failed.size();
  }

  /** What is left of the policy's {@code timeout}, which limits the request to its end. */
  public Optional<Duration> remaining() {
    return Optional.ofNullable(first)
        .flatMap(Pick::timeout)
        .map(timeout -> timeout.minus(elapsed()))
        .map(left -> left.isNegative() ? Duration.ZERO : left);
  }

  /** How long an attempt that starts now may wait for the head of its response. */
  public Optional<Duration> attemptTimeout() {
    return first == null || first.tryTimeout().isEmpty()
        ? remaining()
        : first.attemptTimeout(elapsed());
  }

  /** Begins an attempt. Its span has this name, the protocol's attributes and those of the pick. */
  public Attempt begin(Pick pick, String spanName, Map<String, Object> protocol) {
    Map<String, Object> attributes = new HashMap<>(protocol);
    attributes.put("server.address", service);
    attributes.put("service.peer.name", service);
    attributes.put("network.peer.address", pick.instance().host());
    attributes.put("network.peer.port", pick.instance().port());
    attributes.put("quorate.instance.id", pick.id());
    pick.route().ifPresent(route -> attributes.put("quorate.route", route));
    pick.subset().ifPresent(subset -> attributes.put("quorate.subset", subset));
    pick.lane().ifPresent(lane -> attributes.put("quorate.lane", lane));
    pick.fallback().ifPresent(fallback -> attributes.put("quorate.fallback", fallback));
    Tracing.Span span = parent.start(spanName, attributes);

    Map<String, String> headers = new HashMap<>(trace);
    if (span.headers().containsKey(Headers.TRACEPARENT)) {
      headers.put(Headers.TRACESTATE, "");
    }
    headers.putAll(span.headers());
    headers.put(Headers.BAGGAGE, baggage);
    // A proxy that copies its incoming headers must not call under its own caller's name.
    headers.put(Headers.CALLER, caller.client().caller().orElse(""));
    headers.replaceAll((name, value) -> printable(value));
    return new Attempt(pick, Map.copyOf(headers), span);
  }

  private Pick pickExcept(Collection<String> excluded) {
    Call call = new Call().method(method).path(path).labels(labels).baggage(baggage);
    return caller.client().pick(service, call.exclude(excluded));
  }

  private Duration elapsed() {
    return Duration.ofNanos(System.nanoTime() - began);
  }

  /** gRPC and some HTTP libraries reject characters that an incoming header may have. */
  private static String printable(String value) {
    String spaced = value.replace('\t', ' ');
    return spaced.chars().allMatch(c -> c >= ' ' && c <= '~') ? spaced : "";
  }
}
