package io.quorate;

import io.quorate.internal.Jni;
import io.quorate.internal.NativeException;
import io.quorate.internal.QuorateKt;
import java.lang.ref.Reference;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/**
 * An instance chosen for one call. Report how the call ended, or let {@link #run} do so; until then
 * the call counts as in flight. Only the first report counts, from any thread.
 */
public final class Pick implements AutoCloseable {
  /** The number for a duration that is not given. */
  private static final long UNSET = -1;

  private final long ticket;
  private final Choice choice;

  /**
   * A call to the picked instance.
   *
   * @param <T> its result
   * @param <E> the checked exception that it throws
   */
  @FunctionalInterface
  public interface Attempt<T extends @Nullable Object, E extends Exception> {
    /** Makes the call. */
    T call(Pick pick) throws E;
  }

  Pick(long ticket) {
    this.ticket = ticket;
    choice = Choice.of(ticket);
  }

  /** Picks through a native service or client, whose number is valid while it is reachable. */
  static Pick from(Object target, long number, byte @Nullable [] call) {
    try {
      return new Pick(Jni.pick(number, call));
    } catch (NativeException failure) {
      throw QuorateException.from(failure);
    } finally {
      Reference.reachabilityFence(target);
    }
  }

  /** The address to call, {@code host:port}. */
  public String address() {
    return instance().address();
  }

  /** The instance's id. */
  public String id() {
    return instance().id();
  }

  /** The instance. */
  public Instance instance() {
    return choice.instance();
  }

  /** The source of the service's instances. */
  public CacheState state() {
    return Names.parse(CacheState.class, choice.raw().getState());
  }

  /** Why the balancer chose this instance. */
  public Why why() {
    return Names.parse(Why.class, choice.raw().getWhy());
  }

  /** The policy's route that matched the call. */
  public Optional<String> route() {
    return Optional.ofNullable(choice.raw().getRoute());
  }

  /** The subset that the instance was picked from. */
  public Optional<String> subset() {
    return Optional.ofNullable(choice.raw().getSubset());
  }

  /** The lane that the instance is in. */
  public Optional<String> lane() {
    return Optional.ofNullable(choice.raw().getLane());
  }

  /** Why the pick left the target that the policy gave it. */
  public Optional<Fallback> fallback() {
    return Optional.ofNullable(choice.raw().getFallback())
        .map(name -> Names.parse(Fallback.class, name));
  }

  /** The policy's time limit for all attempts together. {@link #run} does not enforce it. */
  public Optional<Duration> timeout() {
    return duration(choice.raw().getTimeout());
  }

  /** The policy's time limit for one attempt. */
  public Optional<Duration> tryTimeout() {
    return duration(choice.raw().getTryTimeout());
  }

  /** The policy's maximum number of attempts, including the first. */
  public OptionalInt attempts() {
    Long attempts = choice.raw().getAttempts();
    return attempts == null ? OptionalInt.empty() : OptionalInt.of(attempts.intValue());
  }

  /** The outcomes after which the policy allows a retry. */
  public Optional<Set<Outcome>> retryOn() {
    return Optional.ofNullable(choice.raw().getRetryOn())
        .map(all -> all.stream().map(Outcome::ofNumber).collect(Collectors.toUnmodifiableSet()));
  }

  /** The policy's time limit for an attempt that starts {@code elapsed} after the call began. */
  public Optional<Duration> attemptTimeout(Duration elapsed) {
    return duration(
        Native.call(() -> choice.raw().getRules().attemptTimeout(Native.nanos(elapsed))));
  }

  /**
   * Whether the policy allows another attempt. Then pick with the tried ids excluded, and check
   * that pick's {@link #mayRetry}.
   *
   * @param last the outcome of the last attempt
   * @param attemptsMade the attempts so far, including the first
   * @param elapsed the time since the call began
   * @param idempotent whether the call may run twice
   * @param defaultRetries the maximum number of retries if the policy sets none
   */
  public boolean shouldRetry(
      Outcome last, int attemptsMade, Duration elapsed, boolean idempotent, int defaultRetries) {
    var rules = choice.raw().getRules();
    return Native.call(
        () ->
            rules.shouldRetry(
                last.ordinal(), attemptsMade, Native.nanos(elapsed), idempotent, defaultRetries));
  }

  /**
   * Whether to make a retry with this pick: its instance is not an excluded one, and the service's
   * retry budget allows it. Takes the retry out of that budget if so.
   */
  public boolean mayRetry() {
    return QuorateKt.mayRetryPick(ticket);
  }

  /** Reports the outcome, with the time since the pick as the latency. */
  public void report(Outcome outcome) {
    report(outcome, null, null);
  }

  /** Reports the outcome and the latency. */
  public void report(Outcome outcome, @Nullable Duration latency) {
    report(outcome, latency, null);
  }

  /**
   * Reports the outcome.
   *
   * @param latency how long the call took; null for the time since the pick
   * @param retryAfter how long an overloaded instance wants no calls; 5 s if null, 300 s at most
   */
  public void report(Outcome outcome, @Nullable Duration latency, @Nullable Duration retryAfter) {
    Jni.report(
        ticket, outcome.ordinal(), nanos("latency", latency), nanos("retryAfter", retryAfter));
  }

  /** Reports a response, as in {@code pick.report(Report.ofHttp(status, retryAfter))}. */
  public void report(Report report) {
    report(report.outcome(), null, report.retryAfter().orElse(null));
  }

  /**
   * Reports that the provider refused this caller or key: its response has the header {@code
   * quorate-refused}. That says nothing about the instance. Do not retry the call at another.
   */
  public void reportRefused() {
    finish(new Verdict(new Report(Outcome.CANCELLED, Optional.empty()), -1, true), null, null);
  }

  /**
   * For adapters: also reports the response's status, a refusal, and the attempt's trace if its
   * {@code traceparent} header is sampled.
   */
  public void finish(Verdict verdict, @Nullable Duration latency, @Nullable String traceparent) {
    Report report = verdict.report();
    Jni.finish(
        ticket,
        report.outcome().ordinal(),
        nanos("retryAfter", report.retryAfter().orElse(null)),
        verdict.status(),
        verdict.marked(),
        nanos("latency", latency),
        traceparent);
  }

  /**
   * Makes the call. Unless the call reports itself, this reports {@code OK} if it returns, and
   * {@link Outcome#of} what it throws.
   */
  public <T extends @Nullable Object, E extends Exception> T run(Attempt<T, E> attempt) throws E {
    try (this) {
      try {
        T result = attempt.call(this);
        report(Outcome.OK);
        return result;
      } catch (Exception failure) {
        report(Outcome.of(failure));
        throw failure;
      }
    }
  }

  /** Reports the call as cancelled, unless it was reported before. */
  @Override
  public void close() {
    report(Outcome.CANCELLED, Duration.ZERO);
  }

  @Override
  public String toString() {
    return "Pick[id=%s, address=%s, state=%s, why=%s]".formatted(id(), address(), state(), why());
  }

  private static Optional<Duration> duration(@Nullable Long nanos) {
    return Optional.ofNullable(nanos).map(Duration::ofNanos);
  }

  private static long nanos(String name, @Nullable Duration duration) {
    if (duration == null) {
      return UNSET;
    }
    if (duration.isNegative()) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT, name + " must not be negative, got " + duration);
    }
    return Native.nanos(duration);
  }
}
