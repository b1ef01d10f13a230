package io.quorate;

import io.quorate.internal.Operation;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The future of a native operation. Completing it from outside, as {@code cancel}, {@code
 * orTimeout} and {@code completeOnTimeout} do, cancels the operation.
 *
 * <p>Taking the result and cancelling exclude each other. Completing first and closing a result
 * that came too late would not do: a queue item would count as delivered, and a stream's item would
 * be lost.
 */
final class OperationFuture<T extends @Nullable Object> extends CompletableFuture<T> {
  private final Operation operation;
  private final Object lock = new Object();
  private boolean abandoned;

  /** Completes this future with the taken result. It runs callbacks, so never under the lock. */
  private @Nullable Runnable delivery;

  private OperationFuture(Operation operation) {
    this.operation = operation;
  }

  static <T extends @Nullable Object> CompletableFuture<T> start(Pending<T> pending) {
    OperationFuture<T> future = new OperationFuture<>(pending.start());
    future.operation.done().thenRunAsync(() -> future.deliver(pending), Native.EXECUTOR);
    return future;
  }

  private void deliver(Pending<T> pending) {
    synchronized (lock) {
      if (abandoned) {
        return;
      }
      try (operation) {
        T result = pending.take(operation);
        delivery = () -> super.complete(result);
      } catch (Throwable failure) {
        delivery = () -> super.completeExceptionally(failure);
      }
    }
    delivery.run();
  }

  /** Cancels the operation. If the result was taken, makes sure that it is visible instead. */
  private boolean abandon() {
    Runnable taken;
    synchronized (lock) {
      taken = delivery;
      abandoned = taken == null;
    }
    if (taken != null) {
      taken.run();
      return false;
    }
    operation.close();
    return true;
  }

  @Override
  public boolean cancel(boolean mayInterruptIfRunning) {
    return abandon() && super.cancel(mayInterruptIfRunning);
  }

  @Override
  public boolean complete(T value) {
    return abandon() && super.complete(value);
  }

  @Override
  public boolean completeExceptionally(Throwable failure) {
    Objects.requireNonNull(failure, "failure");
    return abandon() && super.completeExceptionally(failure);
  }

  /** The inherited method would set the result without calling {@link #complete}. */
  @Override
  public CompletableFuture<T> completeAsync(Supplier<? extends T> supplier, Executor executor) {
    supplyAsync(supplier, executor)
        .thenApply(this::complete)
        .exceptionally(this::completeExceptionally);
    return this;
  }
}
