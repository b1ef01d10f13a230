package io.quorate;

import java.time.Duration;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** The options of {@link WorkQueue#runWorker(WorkerOptions, WorkQueue.Job)}. */
public final class WorkerOptions {
  @Nullable Long concurrency;
  @Nullable Duration retryDelay;
  @Nullable Duration maxRetryDelay;

  /** The default options. */
  public WorkerOptions() {}

  /** How many items are worked on at once, 1 to 1024; 1 by default. */
  public WorkerOptions concurrency(int concurrency) {
    this.concurrency = (long) concurrency;
    return this;
  }

  /**
   * The delay of an item after its first failure; 1 second by default. It doubles with each
   * delivery, and a random part of up to half is taken off. Zero returns the item at once.
   */
  public WorkerOptions retryDelay(Duration retryDelay) {
    this.retryDelay = Objects.requireNonNull(retryDelay, "retryDelay");
    return this;
  }

  /** The limit of the doubling of the retry delay; 5 minutes by default. */
  public WorkerOptions maxRetryDelay(Duration maxRetryDelay) {
    this.maxRetryDelay = Objects.requireNonNull(maxRetryDelay, "maxRetryDelay");
    return this;
  }
}
