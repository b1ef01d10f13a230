package io.quorate;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A lock or a semaphore permit to acquire. Waiters are served in the order of arrival. Locks are
 * not reentrant: each acquisition is a holder of its own.
 */
public final class LockRequest {
  private final RawClient client;
  private final String name;
  private final @Nullable Integer limit;
  private @Nullable Duration ttl;
  private @Nullable Duration timeout;
  private @Nullable HoldLimits limits;
  private boolean shared;

  LockRequest(RawClient client, String name, @Nullable Integer limit) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
    this.limit = limit;
  }

  /** The name of the lock or semaphore. */
  public String name() {
    return name;
  }

  /** How long the lock outlives a program that dies; 10 seconds by default. */
  public LockRequest ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** How long {@link #acquire()} waits; without limit by default. Zero tries once. */
  public LockRequest timeout(Duration timeout) {
    this.timeout = Objects.requireNonNull(timeout, "timeout");
    return this;
  }

  /** Ends the lock if this program hangs; no limits by default. */
  public LockRequest limits(HoldLimits limits) {
    this.limits = Objects.requireNonNull(limits, "limits");
    return this;
  }

  /**
   * Requests a read lock, which is held together with other shared holders.
   *
   * @throws InvalidArgumentException on a semaphore
   */
  public LockRequest shared(boolean shared) {
    if (shared && limit != null) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT, "a semaphore has no shared mode; use a lock");
    }
    this.shared = shared;
    return this;
  }

  /**
   * Waits for the lock.
   *
   * @throws QuorateTimeoutException after the {@link #timeout}
   * @throws ConflictException if a semaphore is in use with another limit
   */
  public LockGuard acquire() {
    return acquireOp().await();
  }

  /** The asynchronous form of {@link #acquire()}. */
  public CompletableFuture<LockGuard> acquireAsync() {
    return acquireOp().future();
  }

  /**
   * Acquires the lock if that needs no wait.
   *
   * @throws ConflictException if others hold it or wait for it
   */
  public LockGuard tryAcquire() {
    return tryAcquireOp().await();
  }

  /** The asynchronous form of {@link #tryAcquire()}. */
  public CompletableFuture<LockGuard> tryAcquireAsync() {
    return tryAcquireOp().future();
  }

  Pending<LockGuard> acquireOp() {
    Long ttl = Native.nanosOrNull(this.ttl);
    Long timeout = Native.nanosOrNull(this.timeout);
    return Pending.of(
        HoldLimits.limit(
            limits,
            client,
            limited ->
                limit == null
                    ? limited.lock(name, shared, ttl, timeout)
                    : limited.semaphore(name, limit, ttl, timeout)),
        granted -> new LockGuard(client, granted));
  }

  Pending<LockGuard> tryAcquireOp() {
    Long ttl = Native.nanosOrNull(this.ttl);
    return Pending.of(
        HoldLimits.limit(
            limits,
            client,
            limited ->
                limit == null
                    ? limited.tryLock(name, shared, ttl)
                    : limited.trySemaphore(name, limit, ttl)),
        granted -> new LockGuard(client, granted));
  }
}
