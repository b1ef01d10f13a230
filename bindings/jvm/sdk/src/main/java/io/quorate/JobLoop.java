package io.quorate;

import io.quorate.internal.RawJobFailure;
import io.quorate.internal.RawRunner;
import io.quorate.internal.Value;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * One call of the {@code run} of an election, a queue, a schedule or a group of partitions.
 *
 * <p>Each of the core's lanes takes a guard, starts the job, and reports its outcome; a lane holds
 * no thread. The blocking, asynchronous and suspending forms differ only in their {@link Starter}.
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
  private @Nullable Throwable failure;
  private volatile boolean isAbandoned;

  /** The lanes, and the turns that run beside an open-ended lane. */
  private int active;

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
    int lanes = raw.lanes();
    boolean isOpenEnded = raw.isOpenEnded();
    synchronized (this) {
      runner = raw;
      active = lanes;
    }
    // Unlike a stage of `stopped` alone, this leaves nothing behind there when the loop ends.
    CompletableFuture.anyOf(stopped, ended).thenRun(this::stop);
    for (int lane = 0; lane < lanes; lane++) {
      new Lane(raw, isOpenEnded, starter).next();
    }
    return ended;
  }

  /** Starts no more jobs. */
  synchronized void stop() {
    if (runner != null) {
      runner.stop();
    }
  }

  /** Stops a loop whose jobs are being cancelled. That is not their failure, so none is stored. */
  void abandon() {
    isAbandoned = true;
    stop();
  }

  private synchronized void enter() {
    active++;
  }

  /** Ends a lane, or a turn beside it. A failure stops the others. */
  private void leave(@Nullable Throwable cause) {
    Throwable first;
    synchronized (this) {
      if (cause != null && failure == null) {
        failure = Pending.unwrap(cause);
        stop();
      }
      if (--active > 0) {
        return;
      }
      // Left to the garbage collector, it would keep its health checks.
      Objects.requireNonNull(runner).close();
      runner = null;
      first = failure;
    }
    // An exit ends the loop as a stop does.
    ended.complete(first instanceof ClosedException && OpenClients.isExiting() ? null : first);
  }

  @SuppressWarnings("unchecked")
  private static <E extends Throwable> void rethrow(Throwable failure) throws E {
    throw (E) failure;
  }

  private final class Lane {
    private final RawRunner raw;
    private final boolean isOpenEnded;
    private final Starter<G> starter;

    Lane(RawRunner raw, boolean isOpenEnded, Starter<G> starter) {
      this.raw = raw;
      this.isOpenEnded = isOpenEnded;
      this.starter = starter;
    }

    /** Every path ends in one call of {@code next} or {@code leave}. */
    void next() {
      CompletableFuture.completedFuture(Pending.optional(raw::next, convert))
          .thenCompose(Pending::future)
          .thenComposeAsync(
              turn -> turn.isEmpty() ? CompletableFuture.completedFuture(false) : take(turn.get()),
              Native.EXECUTOR)
          .whenComplete(
              (continues, cause) -> {
                if (cause == null && continues) {
                  next();
                } else {
                  leave(cause);
                }
              });
    }

    /** Completes with whether the lane goes on. */
    private CompletableFuture<Boolean> take(G guard) {
      if (!isOpenEnded) {
        return work(guard);
      }
      enter();
      CompletableFuture.completedFuture(guard)
          .thenComposeAsync(this::work, Native.EXECUTOR)
          .whenComplete((continues, cause) -> leave(cause));
      return CompletableFuture.completedFuture(true);
    }

    private CompletableFuture<Boolean> work(G guard) {
      var lost = new CompletableFuture<Void>();
      // Not the guard's own method, which would count this thread as one of its workers.
      Pending.flag(() -> guard.raw.waitLost(null))
          .future()
          .thenAccept(
              isLost -> {
                if (isLost) {
                  lost.complete(null);
                }
              });
      var turn = new CompletableFuture<Void>();
      guard.workers.setTurn(turn);
      return CompletableFuture.completedFuture(guard)
          .thenCompose(held -> starter.start(held, lost))
          .handle((result, cause) -> end(guard, cause == null ? null : Pending.unwrap(cause)))
          .thenCompose(continues -> continues)
          .whenComplete(
              (continues, cause) -> {
                if (cause != null) {
                  // Whatever has gone wrong, the guard must not stay renewed.
                  guard.releaseOp().future();
                }
                turn.complete(null);
              });
    }

    /** Fails with the job's exception if that ends the loop. */
    private CompletableFuture<Boolean> end(G guard, @Nullable Throwable cause) {
      if (cause != null && isAbandoned) {
        return guard.releaseOp().future().handle((released, lessImportant) -> false);
      }
      RawJobFailure described = cause == null ? null : JobFailures.describe(cause);
      return Pending.flag(() -> guard.ending(raw.end(guard.raw, described)))
          .future()
          .thenCompose(
              continues ->
                  continues || cause == null
                      ? CompletableFuture.completedFuture(continues)
                      : CompletableFuture.<Boolean>failedFuture(cause));
    }
  }
}
