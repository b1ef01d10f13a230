package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.adapter.Refusals;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import org.jspecify.annotations.Nullable;

/**
 * The baggage, labels and trace headers that outgoing calls inherit from the request being served.
 * The Spring and gRPC adapters set and apply it; a bare pick does not read it. Immutable.
 *
 * <pre>{@code
 * try (var scope = CallContext.current().withLane("blue").attach()) {
 *   shop.listItems();
 * }
 * }</pre>
 */
public final class CallContext {
  /** The context outside any request. */
  public static final CallContext EMPTY = new CallContext("", Map.of(), null, null, Map.of(), null);

  private static final ThreadLocal<CallContext> CURRENT = ThreadLocal.withInitial(() -> EMPTY);

  private final String baggage;
  private final Map<String, String> labels;
  private final @Nullable String traceparent;
  private final @Nullable String tracestate;
  private final Map<String, String> propagated;
  private final @Nullable Refusals refusals;

  /** The time during which a context is current. */
  public static final class Scope implements AutoCloseable {
    private final Thread thread = Thread.currentThread();
    private final CallContext previous;
    private boolean closed;

    private Scope(CallContext previous) {
      this.previous = previous;
    }

    /**
     * Restores the previous context; does nothing the second time.
     *
     * @throws IllegalStateException on any thread but the one that attached the context
     */
    @Override
    public void close() {
      if (Thread.currentThread() != thread) {
        throw new IllegalStateException(
            "close a scope on the thread that attached it; to cross threads, use wrap(),"
                + " or asContextElement() in a coroutine");
      }
      if (!closed) {
        closed = true;
        CURRENT.set(previous);
      }
    }
  }

  private CallContext(
      String baggage,
      Map<String, String> labels,
      @Nullable String traceparent,
      @Nullable String tracestate,
      Map<String, String> propagated,
      @Nullable Refusals refusals) {
    this.baggage = baggage;
    this.labels = labels;
    this.traceparent = traceparent;
    this.tracestate = tracestate;
    this.propagated = propagated;
    this.refusals = refusals;
  }

  /** The context of this thread. */
  public static CallContext current() {
    return CURRENT.get();
  }

  /** The text of the W3C {@code baggage} header; empty if there is none. */
  public String baggage() {
    return baggage;
  }

  /** The lane in the baggage. */
  public Optional<String> lane() {
    return Baggage.laneOf(baggage);
  }

  /** The labels for routes and sticky splits. They stay in this process. */
  public Map<String, String> labels() {
    return labels;
  }

  /** The {@code traceparent} header of the request being served. */
  public Optional<String> traceparent() {
    return Optional.ofNullable(traceparent);
  }

  /** The {@code tracestate} header of the request being served. */
  public Optional<String> tracestate() {
    return Optional.ofNullable(tracestate);
  }

  /** The headers of the request being served that its policy's {@code propagate_headers} names. */
  public Map<String, String> propagated() {
    return propagated;
  }

  /** For adapters: the refusals of the request being served. */
  public Optional<Refusals> refusals() {
    return Optional.ofNullable(refusals);
  }

  /** For middleware: a copy whose calls note their refusals there. */
  public CallContext withRefusals(Refusals refusals) {
    return new CallContext(baggage, labels, traceparent, tracestate, propagated, refusals);
  }

  /** A copy with this lane, or without one if it is null or empty. */
  public CallContext withLane(@Nullable String lane) {
    return new CallContext(
        Baggage.withLane(baggage, lane), labels, traceparent, tracestate, propagated, refusals);
  }

  /**
   * A copy with more baggage members, such as {@code tenant=7}, which replace those of that name.
   */
  public CallContext withBaggage(@Nullable String members) {
    return new CallContext(
        Baggage.merge(members, baggage), labels, traceparent, tracestate, propagated, refusals);
  }

  /** A copy with one more label. */
  public CallContext withLabel(String name, String value) {
    var more = new HashMap<>(labels);
    more.put(requireNonNull(name, "name"), requireNonNull(value, "value"));
    return new CallContext(
        baggage, Map.copyOf(more), traceparent, tracestate, propagated, refusals);
  }

  /** A copy with these W3C trace headers. */
  public CallContext withTrace(@Nullable String traceparent, @Nullable String tracestate) {
    return new CallContext(baggage, labels, traceparent, tracestate, propagated, refusals);
  }

  /** A copy whose calls carry these headers, unless they have them. The names are in lower case. */
  public CallContext withPropagated(Map<String, String> headers) {
    return new CallContext(baggage, labels, traceparent, tracestate, Map.copyOf(headers), refusals);
  }

  /** Makes this the context of the current thread until the scope is closed. */
  public Scope attach() {
    return new Scope(swap(this));
  }

  /** Sets the context of this thread, and returns the previous one. */
  static CallContext swap(CallContext context) {
    CallContext previous = CURRENT.get();
    CURRENT.set(context);
    return previous;
  }

  /** A task that runs in this context on any thread. */
  public Runnable wrap(Runnable task) {
    requireNonNull(task, "task");
    return () -> {
      try (var scope = attach()) {
        task.run();
      }
    };
  }

  /** A task that runs in this context on any thread. */
  public <T extends @Nullable Object> Callable<T> wrap(Callable<T> task) {
    requireNonNull(task, "task");
    return () -> {
      try (var scope = attach()) {
        return task.call();
      }
    };
  }
}
