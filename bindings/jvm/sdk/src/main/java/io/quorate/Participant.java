package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;

/**
 * A member of a {@link DoubleBarrier}'s round. Call {@link #leave()} to end together with the
 * others; {@link #close()} alone leaves without waiting for them.
 */
public final class Participant extends Guard {
  Participant(RawClient client, Value value) {
    super(client, value);
  }

  /** The barrier's name. */
  public String name() {
    return name;
  }

  /**
   * Leaves, and waits until all participants of the round have left or died.
   *
   * @throws LockLostException if this participant was lost before
   */
  public void leave() {
    finishOp(null).await();
  }

  /** The asynchronous form of {@link #leave()}. */
  public CompletableFuture<Void> leaveAsync() {
    return finishOp(null).future();
  }

  /**
   * Like {@link #leave()}, with a timeout.
   *
   * @throws QuorateTimeoutException if others remain; this participant has left even so
   */
  public void leave(Duration timeout) {
    finishOp(Objects.requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #leave(Duration)}. */
  public CompletableFuture<Void> leaveAsync(Duration timeout) {
    return finishOp(Objects.requireNonNull(timeout, "timeout")).future();
  }

  /** Leaves without waiting for the others. */
  public void release() {
    releaseOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #release()}. */
  public CompletableFuture<Void> releaseAsync() {
    return releaseOp().future();
  }
}
