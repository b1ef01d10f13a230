package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.util.concurrent.CompletableFuture;

/**
 * A held lock, semaphore permit or barrier, or the guard of a scheduled run or a partition. It
 * belongs to no thread: any thread may unlock it.
 */
public sealed class LockGuard extends Guard permits ScheduledRun, Partition {
  LockGuard(RawClient client, Value value) {
    super(client, value);
  }

  /** The name of the lock, semaphore, barrier or job. */
  public String name() {
    return name;
  }

  /**
   * Releases it, also on an interrupted thread. A second call does nothing.
   *
   * @throws LockLostException if it was lost before
   */
  public void unlock() {
    releaseOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #unlock()}. */
  public CompletableFuture<Void> unlockAsync() {
    return releaseOp().future();
  }
}
