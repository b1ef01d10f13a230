package io.quorate;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** One scheduled time of a job that only one of many replicas is to complete. */
public final class Once {
  /**
   * The work of {@link Once#run}.
   *
   * @param <E> the checked exception that it throws, if any
   */
  @FunctionalInterface
  public interface Job<E extends Exception> {
    /** Does the work; {@code run} offers fenced writes. */
    void run(Run run) throws E;
  }

  private final RawClient client;
  private final String name;
  private final Instant scheduled;
  private @Nullable Duration ttl;
  private @Nullable Duration timeout;
  private @Nullable HoldLimits limits;

  Once(RawClient client, String name, Instant scheduled) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
    this.scheduled = Objects.requireNonNull(scheduled, "scheduled");
  }

  /** The job's name. */
  public String name() {
    return name;
  }

  /** The time after which another replica takes over from a dead one; 10 seconds by default. */
  public Once ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** How long to wait while another replica runs the job; without limit by default. */
  public Once timeout(Duration timeout) {
    this.timeout = Objects.requireNonNull(timeout, "timeout");
    return this;
  }

  /** Ends the run if this program hangs; no limits by default. */
  public Once limits(HoldLimits limits) {
    this.limits = Objects.requireNonNull(limits, "limits");
    return this;
  }

  /**
   * The right to run the job, or empty if it is done. Waits while another replica runs it.
   *
   * @throws QuorateTimeoutException after the {@link #timeout}
   * @throws OutOfRangeException if the scheduled time is older than the records
   */
  public Optional<Run> acquire() {
    return acquireOp().await();
  }

  /** The asynchronous form of {@link #acquire()}. */
  public CompletableFuture<Optional<Run>> acquireAsync() {
    return acquireOp().future();
  }

  Pending<Optional<Run>> acquireOp() {
    return Pending.optional(
        HoldLimits.limit(
            limits,
            client,
            limited ->
                limited.once(
                    name,
                    scheduled.getEpochSecond(),
                    scheduled.getNano(),
                    Native.nanosOrNull(ttl),
                    Native.nanosOrNull(timeout))),
        granted -> new Run(client, granted));
  }

  /**
   * Calls {@code job} and records it as done, unless a replica has completed it; returns whether
   * this call ran it. If the job throws, another replica may take over.
   *
   * @throws LockLostException if the run was lost, or the job released it
   */
  public <E extends Exception> boolean run(Job<E> job) throws E {
    Objects.requireNonNull(job, "job");
    Optional<Run> acquired = acquire();
    if (acquired.isEmpty()) {
      return false;
    }
    try (Run run = acquired.get()) {
      run.raw.setScoped();
      job.run(run);
      run.done();
      return true;
    }
  }

  /**
   * The asynchronous form of {@link #run}: the job ends when its stage completes. Cancelling the
   * future does not stop a job that has started, and the job keeps the run until it ends.
   */
  public CompletableFuture<Boolean> runAsync(Function<Run, ? extends CompletionStage<?>> job) {
    Objects.requireNonNull(job, "job");
    return Pending.compose(
        acquireAsync(),
        acquired ->
            acquired.isEmpty()
                ? CompletableFuture.completedFuture(false)
                // A copy, because cancelling a stage would skip the step that ends the run.
                : runJob(acquired.get(), job).copy());
  }

  private static CompletableFuture<Boolean> runJob(
      Run run, Function<Run, ? extends CompletionStage<?>> job) {
    run.raw.setScoped();
    return CompletableFuture.completedFuture(run)
        .thenComposeAsync(held -> job.apply(held).thenApply(result -> held), Native.EXECUTOR)
        .thenCompose(Run::doneAsync)
        .thenApply(done -> true)
        .exceptionallyCompose(
            failure ->
                run.releaseAsync()
                    .exceptionally(lessImportant -> null)
                    .thenCompose(released -> CompletableFuture.failedFuture(failure)));
  }
}
