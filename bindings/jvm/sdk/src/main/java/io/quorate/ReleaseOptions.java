package io.quorate;

import java.time.Duration;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** The options of {@link Claim#release(ReleaseOptions)}. */
public final class ReleaseOptions {
  @Nullable Duration delay;
  @Nullable String error;

  /** No options. */
  public ReleaseOptions() {}

  /**
   * How long the item waits before it is delivered again. By default it does not wait, or under
   * {@code WorkQueue.runWorker} for its retry delay.
   */
  public ReleaseOptions delay(Duration delay) {
    this.delay = Objects.requireNonNull(delay, "delay");
    return this;
  }

  /** Becomes the item's {@linkplain Claim#lastError() last error}, which keeps 1 KiB. */
  public ReleaseOptions error(String error) {
    this.error = JobFailures.printable(Objects.requireNonNull(error, "error"));
    return this;
  }
}
