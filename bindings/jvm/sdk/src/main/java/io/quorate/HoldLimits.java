package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.NativeException;
import io.quorate.internal.RawClient;
import io.quorate.internal.RawLimited;
import io.quorate.internal.Value;
import java.nio.charset.CharacterCodingException;
import java.time.Duration;
import java.util.concurrent.Callable;
import org.jspecify.annotations.Nullable;

/**
 * Limits that end a lock, permit, leadership, claim, run or partition although its process is
 * alive. The guard signals its loss. The next holder starts when the guard is released, and at the
 * latest a TTL after the signal. Each setter changes and returns this object.
 */
public final class HoldLimits {
  /** A native call that acquires guards through {@code client}, now or later. */
  interface Acquisition<T> {
    T start(RawClient client) throws NativeException, CharacterCodingException;
  }

  private @Nullable Duration maxHold;
  private @Nullable Callable<Boolean> healthy;
  private @Nullable Duration interval;

  /** No limits. */
  public HoldLimits() {}

  /** Ends the guard this long after it was granted. It must not be zero. */
  public HoldLimits maxHold(Duration maxHold) {
    this.maxHold = requireNonNull(maxHold, "maxHold");
    return this;
  }

  /** Like {@link #check(Callable, Duration)}, every 3 s. */
  public HoldLimits check(Callable<Boolean> healthy) {
    return check(healthy, Registration.CHECK_INTERVAL);
  }

  /**
   * Calls {@code healthy} on a background thread before waiting, and again after each interval.
   *
   * <p>False, an exception, or no result within the interval (at least 2 s) ends the guard. A
   * waiter leaves the wait queue until the check passes again, and a call that does not wait throws
   * {@link FailedPreconditionException}.
   *
   * @param interval 10 ms to 1 h
   */
  public HoldLimits check(Callable<Boolean> healthy, Duration interval) {
    this.interval = requireNonNull(interval, "interval");
    this.healthy = requireNonNull(healthy, "healthy");
    return this;
  }

  /** The call that starts an acquisition. Its health checks end with its guards. */
  static <T> Native.Call<T> limit(
      @Nullable HoldLimits limits, RawClient client, Acquisition<T> acquisition) {
    return () -> limits == null ? acquisition.start(client) : limits.start(client, acquisition);
  }

  private <T> T start(RawClient client, Acquisition<T> acquisition)
      throws NativeException, CharacterCodingException {
    RawLimited limited = client.limited(Native.nanosOrNull(maxHold), Native.nanosOrNull(interval));
    try (RawClient handle = limited.getClient()) {
      if (limited.getChecks() != null) {
        HealthChecks.serve(
            new EventStream<>(limited.getChecks(), Value.Check.class::cast),
            requireNonNull(healthy),
            failure -> Logs.notice("the health check of a guard threw an exception", failure));
      }
      return acquisition.start(handle);
    }
  }
}
