package io.quorate.spring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import org.springframework.util.ReflectionUtils;

/**
 * Limits the time of blocking I/O, because Spring's blocking clients have no timeout per request.
 * The work is interrupted at the limit. Some HTTP libraries ignore that, so it runs on another
 * thread where it can, and the caller leaves it behind.
 */
final class TimeLimit {
  private static final int MAX_THREADS = 512;

  /** When all its threads are busy, the caller's thread does the work. */
  static final Executor POOL =
      new ThreadPoolExecutor(
          0,
          MAX_THREADS,
          10,
          SECONDS,
          new SynchronousQueue<>(),
          new DaemonThreads("quorate-request"),
          new ThreadPoolExecutor.CallerRunsPolicy());

  /** Blocking I/O. */
  interface Work<T> {
    T run() throws IOException;
  }

  private TimeLimit() {}

  /** {@code discard} receives a result that the caller does not get. */
  static <T> T run(Duration limit, boolean anyThread, Work<T> work, Consumer<T> discard)
      throws IOException {
    CompletableFuture<T> result = new CompletableFuture<>();
    FutureTask<Void> task = new FutureTask<>(() -> complete(result, work, discard), null);
    result
        .orTimeout(limit.toNanos(), NANOSECONDS)
        .whenComplete(
            (value, failure) -> {
              if (failure instanceof TimeoutException) {
                task.cancel(true);
              }
            });
    Executor executor = anyThread ? POOL : Runnable::run;
    executor.execute(
        () -> {
          task.run();
          if (task.isCancelled()) {
            // FutureTask has delivered its interrupt by now, and the thread's owner must not see
            // it.
            Thread.interrupted();
          }
        });
    try {
      return result.get();
    } catch (InterruptedException interrupted) {
      result.thenAccept(discard);
      result.cancel(false);
      task.cancel(true);
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(interrupted);
    } catch (ExecutionException failure) {
      Throwable cause = failure.getCause();
      if (cause instanceof TimeoutException) {
        throw new PolicyTimeoutException();
      }
      if (!(cause instanceof IOException)) {
        ReflectionUtils.rethrowRuntimeException(cause);
      }
      throw (IOException) cause;
    }
  }

  private static <T> void complete(CompletableFuture<T> result, Work<T> work, Consumer<T> discard) {
    try {
      T value = work.run();
      if (!result.complete(value)) {
        discard.accept(value);
      }
    } catch (IOException | RuntimeException | Error failure) {
      result.completeExceptionally(failure);
    }
  }
}
