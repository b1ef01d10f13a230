package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.util.concurrent.CompletableFuture;

/**
 * The right to run a job for one scheduled time. {@link #close()} cannot see whether its block
 * threw, so it lets another replica run the job unless {@link #done()} was called.
 */
public final class Run extends Guard {
  Run(RawClient client, Value value) {
    super(client, value);
  }

  /** The job's name. */
  public String name() {
    return name;
  }

  /**
   * Records that the job has run, also on an interrupted thread.
   *
   * @throws LockLostException if the run was lost or released before
   */
  public void done() {
    finishOp(null).awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #done()}. */
  public CompletableFuture<Void> doneAsync() {
    return finishOp(null).future();
  }

  /** Lets another replica run the job. */
  public void release() {
    releaseOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #release()}. */
  public CompletableFuture<Void> releaseAsync() {
    return releaseOp().future();
  }
}
