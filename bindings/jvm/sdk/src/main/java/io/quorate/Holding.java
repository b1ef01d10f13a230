package io.quorate;

import io.quorate.internal.RawGuard;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Something that the client renews in the background until it is closed or lost: a {@link Lease} or
 * a {@link Guard}. Garbage collection never releases it.
 */
public abstract sealed class Holding implements AutoCloseable permits Guard, Lease {
  final RawGuard raw;

  Holding(RawGuard raw) {
    this.raw = raw;
    Held.keep(raw, raw::isActive);
  }

  /**
   * Whether it was lost before this program released it. {@code false} may be out of date by the
   * time it is read, so protect writes with a {@linkplain Guard#token() fencing token}.
   */
  public boolean isLost() {
    return raw.isLost();
  }

  /** Waits until it is lost and returns {@code true}, or {@code false} once it is released. */
  public boolean waitLost() {
    return waitLostOp(null).await();
  }

  /** The asynchronous form of {@link #waitLost()}. */
  public CompletableFuture<Boolean> waitLostAsync() {
    return waitLostOp(null).future();
  }

  /** Like {@link #waitLost()}, and also returns {@code false} after the timeout. */
  public boolean waitLost(Duration timeout) {
    return waitLostOp(Objects.requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #waitLost(Duration)}. */
  public CompletableFuture<Boolean> waitLostAsync(Duration timeout) {
    return waitLostOp(Objects.requireNonNull(timeout, "timeout")).future();
  }

  Pending<Boolean> waitLostOp(@Nullable Duration timeout) {
    return Pending.flag(() -> raw.waitLost(Native.nanosOrNull(timeout)));
  }

  /**
   * Releases it, unless that has happened, and also on an interrupted thread. If no server is
   * reachable, it logs a warning and the release continues in the background.
   *
   * @throws LockLostException if a guard was lost before, so its block was not protected throughout
   * @throws SessionExpiredException if a lease was lost before
   */
  @Override
  public void close() {
    releaseOp().awaitClose();
  }

  Pending<Void> releaseOp() {
    return endOp(raw::release);
  }

  Pending<Void> endOp(Native.Call<Long> end) {
    return Pending.of(() -> ending(end.call()));
  }

  /** Leaves the guard to the operation that ends it, and returns that. */
  long ending(long operation) {
    Held.forget(raw);
    return operation;
  }
}
