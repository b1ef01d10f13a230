package io.quorate;

import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** A lease that is renewed in the background. The keys on it are deleted when it ends. */
public final class Lease extends Holding {
  private final QuorateClient client;
  private final long id;
  private final Duration ttl;

  Lease(QuorateClient client, Value.Lease granted) {
    super(granted.getGuard());
    this.client = client;
    id = granted.getId();
    ttl = Duration.ofNanos(granted.getTtl());
  }

  /** The lease's id. */
  public long id() {
    return id;
  }

  /** The TTL that the server granted. */
  public Duration ttl() {
    return ttl;
  }

  /** The remaining time and the keys; empty if the lease has ended. */
  public Optional<LeaseInfo> timeToLive() {
    return timeToLiveOp().await();
  }

  /** The asynchronous form of {@link #timeToLive()}. */
  public CompletableFuture<Optional<LeaseInfo>> timeToLiveAsync() {
    return timeToLiveOp().future();
  }

  Pending<Optional<LeaseInfo>> timeToLiveOp() {
    return client.leaseTimeToLiveOp(id);
  }

  /**
   * Ends the lease, also on an interrupted thread. A second call does nothing.
   *
   * @throws SessionExpiredException if it was lost before
   */
  public void revoke() {
    releaseOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #revoke()}. */
  public CompletableFuture<Void> revokeAsync() {
    return releaseOp().future();
  }

  @Override
  public String toString() {
    return "Lease[" + id + "]";
  }
}
