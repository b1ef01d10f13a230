package io.quorate.adapter;

import io.quorate.Baggage;
import io.quorate.Call;
import io.quorate.CallAttempts;
import io.quorate.CallContext;
import io.quorate.Outcome;
import io.quorate.Pick;
import io.quorate.QuorateException;
import io.quorate.Verdict;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The {@link CallAttempts} of one request, with its headers and a span for each. Not thread-safe.
 */
public final class Attempts {
  private final Caller caller;
  private final String method;
  private final String path;
  private final Map<String, String> labels;
  private final Map<String, String> trace;
  private final Tracing.Parent parent;
  private final String baggage;
  private final Headers own;
  private final @Nullable Refusals refusals;

  /** The context's propagated headers that the request does not have itself. */
  private final Map<String, String> propagated;

  private String service = "";
  private int retried;

  /** Null until a pick succeeds, because the service's policy names the headers that it needs. */
  private @Nullable CallAttempts core;

  /** Whether the first pick has a time limit. Without one, the core need not be called for it. */
  private boolean timed;

  Attempts(Caller caller, String method, String path, Headers own, CallContext context) {
    this.caller = caller;
    this.method = method;
    this.path = path;
    labels = context.labels();
    this.own = own;
    refusals = context.refusals().orElse(null);
    propagated = new HashMap<>(context.propagated());
    propagated.keySet().removeIf(name -> !own.text(name).isEmpty());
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
    if (core != null) {
      return core.pick();
    }
    this.service = service;
    Call call = new Call().method(method).path(path).labels(labels).baggage(baggage);
    var opened =
        new CallAttempts(
            caller.client(),
            service,
            call,
            name -> propagated.getOrDefault(name, own.text(name)),
            caller.retries());
    Pick first = opened.pick();
    core = opened;
    timed = first.timeout().isPresent() || first.tryTimeout().isPresent();
    return first;
  }

  /**
   * After {@link #pick}, an instance that has not failed and whose id is not in {@code skipped}.
   */
  public Optional<Pick> another(Collection<String> skipped) {
    return core == null ? Optional.empty() : core.another(skipped);
  }

  /** Another instance after {@code last} had this outcome, if the rules and the budget allow it. */
  public Optional<Pick> retry(Pick last, Outcome outcome, boolean idempotent) {
    return retry(last, Verdict.of(outcome), idempotent, true);
  }

  /** As {@link CallAttempts#retry}. */
  public Optional<Pick> retry(Pick last, Verdict verdict, boolean idempotent, boolean expired) {
    if (core == null || verdict.report().outcome() == Outcome.OK) {
      return Optional.empty();
    }
    Optional<Pick> next = core.retry(last, verdict, idempotent, expired);
    retried += next.isPresent() ? 1 : 0;
    return next;
  }

  /** The number of retries so far. */
  public int retried() {
    return retried;
  }

  /** What is left of the policy's {@code timeout}, which limits the request to its end. */
  public Optional<Duration> remaining() {
    return core != null && timed ? core.remaining() : Optional.empty();
  }

  /** How long an attempt that starts now may wait for the head of its response. */
  public Optional<Duration> attemptTimeout() {
    return core != null && timed ? core.attemptTimeout() : Optional.empty();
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

    Map<String, String> headers = new HashMap<>(propagated);
    headers.putAll(trace);
    if (span.headers().containsKey(Headers.TRACEPARENT)) {
      headers.put(Headers.TRACESTATE, "");
    }
    headers.putAll(span.headers());
    headers.put(Headers.BAGGAGE, baggage);
    // A proxy that copies its incoming headers must not call under its own caller's name.
    headers.put(Headers.CALLER, caller.client().caller().orElse(""));
    headers.replaceAll((name, value) -> printable(value));
    return new Attempt(pick, Map.copyOf(headers), span, refusals);
  }

  /** gRPC and some HTTP libraries reject characters that an incoming header may have. */
  private static String printable(String value) {
    String spaced = value.replace('\t', ' ');
    for (int at = 0; at < spaced.length(); at++) {
      if (spaced.charAt(at) < ' ' || spaced.charAt(at) > '~') {
        return "";
      }
    }
    return spaced;
  }
}
