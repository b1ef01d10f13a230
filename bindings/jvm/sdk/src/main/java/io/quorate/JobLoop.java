package io.quorate;

import io.quorate.internal.RawJobFailure;
import io.quorate.internal.RawRunner;
import io.quorate.internal.Value;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * One call of the {@code run} of an election, a queue, a schedule or a group of partitions.
 *
 * <p>The core starts the lanes, and decides what a job's end does; a lane holds no thread. The
 * blocking, asynchronous and suspending forms differ only in their {@link Starter}.
 */
final class JobLoop<G extends Guard> {
  /** Starts a job, and returns its end. {@code lost} completes if the job should be cancelled. */
  interface Starter<G> {
    CompletionStage<?> start(G guard, CompletionStage<?> lost);
  }

  private final Native.Call<RawRunner> open;
  private final Function<Value, G> convert;
  private final CompletableFuture<Void> stopped;

  /** Completes when all guards are ended, with the failure of the {@code run} if it has one. */
  private final CompletableFuture<@Nullable Throwable> ended = new CompletableFuture<>();

  private @Nullable RawRunner runner;
  private volatile boolean isCancelled;

  /** The exception of the latest job that ended with its guard held; a leader's ends the loop. */
  private volatile @Nullable Throwable lastFailure;

  /** Completing {@code stopped} stops the loop. */
  JobLoop(
      Native.Call<RawRunner> open, Function<Value, G> convert, CompletableFuture<Void> stopped) {
    this.open = open;
    this.convert = convert;
    this.stopped = stopped;
  }

  /** The blocking form. It also throws the checked exception of a leader's job. */
  void run(JobThreads.Job<G> job) {
    if (Thread.currentThread().isInterrupted()) {
      throw Pending.interrupted();
    }
    Throwable result;
    try (var threads = new JobThreads<>(job)) {
      try {
        result = start(threads).get();
      } catch (InterruptedException e) {
        stop();
        result = ended.join();
        Thread.currentThread().interrupt();
        if (result == null) {
          result = Pending.interrupted();
        }
      } catch (ExecutionException e) {
        result = e.getCause();
      }
    }
    if (result != null) {
      JobLoop.<RuntimeException>rethrow(result);
    }
  }

  /** The asynchronous form. Cancelling a stage would not stop its work, so a loss does nothing. */
  CompletableFuture<Void> future(Function<G, ? extends CompletionStage<?>> job) {
    Objects.requireNonNull(job, "job");
    var result = new CompletableFuture<Void>();
    start((guard, lost) -> job.apply(guard))
        .thenAccept(
            cause -> {
              if (cause == null) {
                result.complete(null);
              } else {
                result.completeExceptionally(cause);
              }
            });
    result.whenComplete((nothing, cause) -> stop());
    return result;
  }

  /** Starts the lanes, and returns {@link #ended}. */
  CompletableFuture<@Nullable Throwable> start(Starter<G> starter) {
    RawRunner raw;
    try {
      raw = Native.call(open);
    } catch (QuorateException e) {
      ended.complete(e);
      return ended;
    }
    synchronized (this) {
      runner = raw;
    }
    // Unlike a stage of `stopped` alone, this leaves nothing behind there when the loop ends.
    CompletableFuture.anyOf(stopped, ended).thenRun(this::stop);
    dispatch(raw, starter);
    return ended;
  }

  /** Starts no more jobs. */
  synchronized void stop() {
    if (runner != null) {
      runner.stop();
    }
  }

  /** Stops a loop whose jobs are being cancelled. That is not their failure, so none is stored. */
  void cancel() {
    isCancelled = true;
    stop();
  }

  /** Starts a lane whenever the core has a job for a new one. */
  private void dispatch(RawRunner raw, Starter<G> starter) {
    turn(raw::next)
        .whenCompleteAsync(
            (turn, cause) -> {
              if (cause == null && turn.isPresent()) {
                OpenClients.awaitAtExit(turn.get().client, ended);
                dispatch(raw, starter);
                work(turn.get(), starter);
                return;
              }
              synchronized (this) {
                // Left to the garbage collector, it would keep its health checks.
                raw.close();
                runner = null;
              }
              Throwable failure = cause == null ? lastFailure : Pending.unwrap(cause);
              // An exit ends the loop as a stop does.
              boolean isExit = failure instanceof ClosedException && OpenClients.isExiting();
              ended.complete(isExit ? null : failure);
            },
            Native.EXECUTOR);
  }

  private CompletableFuture<Optional<G>> turn(Native.Call<Long> next) {
    return CompletableFuture.completedFuture(Pending.optional(next, convert))
        .thenCompose(Pending::future);
  }

  private void work(G guard, Starter<G> starter) {
    var lost = new CompletableFuture<Void>();
    guard
        .waitLostAsync()
        .thenAccept(
            isLost -> {
              if (isLost) {
                lost.complete(null);
              }
            });
    CompletableFuture.completedFuture(guard)
        .thenCompose(held -> starter.start(held, lost))
        .handle((result, cause) -> complete(guard, cause == null ? null : Pending.unwrap(cause)))
        .thenCompose(next -> next)
        .thenAcceptAsync(next -> next.ifPresent(held -> work(held, starter)), Native.EXECUTOR);
  }

  private CompletableFuture<Optional<G>> complete(G guard, @Nullable Throwable cause) {
    if (guard instanceof Leadership && !guard.isLost()) {
      lastFailure = cause;
    }
    RawJobFailure failure = cause == null ? null : JobFailures.describe(cause);
    return turn(() -> guard.ending(guard.raw.complete(failure, isCancelled)));
  }

  @SuppressWarnings("unchecked")
  private static <E extends Throwable> void rethrow(Throwable failure) throws E {
    throw (E) failure;
  }
}
