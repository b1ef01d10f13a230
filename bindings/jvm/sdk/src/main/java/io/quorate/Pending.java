package io.quorate;

import io.quorate.internal.Operation;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * A native operation that has not started, and the ways to wait for it.
 *
 * <p>The result stays in the native library until it is taken, and closing the operation drops it
 * there. Every form first decides between completion and cancellation, and takes the result only
 * then, so a lock that is granted at that moment is either returned or released.
 */
final class Pending<T extends @Nullable Object> {
  private final Native.Call<Long> operation;
  private final Function<Value, T> convert;

  private Pending(Native.Call<Long> operation, Function<Value, T> convert) {
    this.operation = operation;
    this.convert = convert;
  }

  static <T extends @Nullable Object> Pending<T> of(
      Native.Call<Long> operation, Function<Value, T> convert) {
    return new Pending<>(operation, convert);
  }

  static Pending<Void> of(Native.Call<Long> operation) {
    return new Pending<>(operation, value -> null);
  }

  static Pending<Boolean> flag(Native.Call<Long> operation) {
    return of(operation, value -> ((Value.Flag) value).getValue());
  }

  static Pending<Long> count(Native.Call<Long> operation) {
    return of(operation, value -> ((Value.Count) value).getValue());
  }

  static <T> Pending<Optional<T>> optional(
      Native.Call<Long> operation, Function<Value, T> convert) {
    return of(
        operation,
        value ->
            value instanceof Value.Empty ? Optional.empty() : Optional.of(convert.apply(value)));
  }

  <U> Pending<U> map(Function<T, U> next) {
    return of(operation, convert.andThen(next));
  }

  Operation start() {
    return Operation.start(Native.call(operation));
  }

  T take(Operation started) {
    return convert.apply(Native.call(started::take));
  }

  T await() {
    return await(Duration.ofNanos(Long.MAX_VALUE));
  }

  /** For operations that have no timeout in the core. */
  T await(Duration timeout) {
    if (timeout.isNegative()) {
      throw QuorateException.of(ErrorCode.INVALID_ARGUMENT, "the timeout must not be negative");
    }
    if (Thread.currentThread().isInterrupted()) {
      throw interrupted();
    }
    try (Operation started = start()) {
      started.done().get(Native.nanos(timeout), TimeUnit.NANOSECONDS);
      return take(started);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw interrupted();
    } catch (TimeoutException e) {
      throw QuorateException.of(
          ErrorCode.TIMEOUT, "nothing arrived within " + timeout.toMillis() + " ms");
    } catch (ExecutionException e) {
      throw QuorateException.of(ErrorCode.INTERNAL, e.toString());
    }
  }

  /** For releases, which must also happen in the {@code finally} of an interrupted thread. */
  T awaitUninterruptibly() {
    try (Operation started = start()) {
      started.done().join();
      return take(started);
    }
  }

  /** For {@code close()}: throws only what the caller needs to know, such as a lost lock. */
  void awaitClose() {
    try {
      awaitUninterruptibly();
    } catch (ClosedException e) {
      // Closing the client has released it.
    } catch (UnavailableException | QuorateTimeoutException e) {
      Logs.LOGGER.warn("{}; releasing it in the background", e.getMessage());
    }
  }

  CompletableFuture<T> future() {
    try {
      return OperationFuture.start(this);
    } catch (QuorateException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Like {@code thenCompose}, but cancelling the result cancels the current step. */
  static <A extends @Nullable Object, B extends @Nullable Object> CompletableFuture<B> compose(
      CompletableFuture<A> first, Function<A, CompletableFuture<B>> next) {
    CompletableFuture<B> result = new CompletableFuture<>();
    cancelWith(result, first)
        .thenCompose(value -> cancelWith(result, next.apply(value)))
        .whenComplete(
            (value, failure) -> {
              if (failure != null) {
                result.completeExceptionally(unwrap(failure));
              } else if (!result.complete(value) && value instanceof AutoCloseable unclaimed) {
                Native.EXECUTOR.execute(() -> discard(unclaimed));
              }
            });
    return result;
  }

  /** The cause that a dependent stage has wrapped. */
  static Throwable unwrap(Throwable failure) {
    return failure instanceof CompletionException && failure.getCause() != null
        ? failure.getCause()
        : failure;
  }

  private static <S extends CompletableFuture<?>> S cancelWith(CompletableFuture<?> whole, S step) {
    whole.whenComplete((value, failure) -> step.cancel(false));
    return step;
  }

  private static void discard(AutoCloseable unclaimed) {
    try {
      unclaimed.close();
    } catch (Exception e) {
      Logs.LOGGER.warn("could not close the result of a cancelled call", e);
    }
  }

  static QuorateException interrupted() {
    return QuorateException.of(ErrorCode.CANCELLED, "the thread was interrupted");
  }
}
