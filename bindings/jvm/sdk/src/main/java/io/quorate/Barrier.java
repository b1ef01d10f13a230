package io.quorate;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** A barrier, at which programs wait while it is set or held. */
public final class Barrier {
  private final RawClient client;
  private final String name;

  Barrier(RawClient client, String name) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
  }

  /** The barrier's name. */
  public String name() {
    return name;
  }

  /**
   * Sets the barrier until it is removed.
   *
   * @throws ConflictException if it is held
   */
  public void set() {
    setOp().await();
  }

  /** The asynchronous form of {@link #set()}. */
  public CompletableFuture<Void> setAsync() {
    return setOp().future();
  }

  Pending<Void> setOp() {
    return Pending.of(() -> client.setBarrier(name));
  }

  /** Lets all waiters pass; returns whether the barrier was set or held. */
  public boolean remove() {
    return removeOp().await();
  }

  /** The asynchronous form of {@link #remove()}. */
  public CompletableFuture<Boolean> removeAsync() {
    return removeOp().future();
  }

  Pending<Boolean> removeOp() {
    return Pending.flag(() -> client.removeBarrier(name));
  }

  /**
   * Sets the barrier until the guard is closed, or for 10 seconds after this program dies.
   *
   * @throws ConflictException if it is set or held
   */
  public LockGuard hold() {
    return holdOp(null).await();
  }

  /** The asynchronous form of {@link #hold()}. */
  public CompletableFuture<LockGuard> holdAsync() {
    return holdOp(null).future();
  }

  /** Like {@link #hold()}, but the barrier outlives this program by {@code ttl}. */
  public LockGuard hold(Duration ttl) {
    return holdOp(Objects.requireNonNull(ttl, "ttl")).await();
  }

  /** The asynchronous form of {@link #hold(Duration)}. */
  public CompletableFuture<LockGuard> holdAsync(Duration ttl) {
    return holdOp(Objects.requireNonNull(ttl, "ttl")).future();
  }

  Pending<LockGuard> holdOp(@Nullable Duration ttl) {
    return Pending.of(
        () -> client.holdBarrier(name, Native.nanosOrNull(ttl)),
        granted -> new LockGuard(client, granted));
  }

  /**
   * Waits until the barrier is neither set nor held.
   *
   * @throws ConflictException if its key holds data
   */
  public void await() {
    awaitOp(null).await();
  }

  /** The asynchronous form of {@link #await()}. */
  public CompletableFuture<Void> awaitAsync() {
    return awaitOp(null).future();
  }

  /**
   * Like {@link #await()}, with a timeout.
   *
   * @throws QuorateTimeoutException if the barrier is still there
   */
  public void await(Duration timeout) {
    awaitOp(Objects.requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #await(Duration)}. */
  public CompletableFuture<Void> awaitAsync(Duration timeout) {
    return awaitOp(Objects.requireNonNull(timeout, "timeout")).future();
  }

  Pending<Void> awaitOp(@Nullable Duration timeout) {
    return Pending.of(() -> client.waitBarrier(name, Native.nanosOrNull(timeout)));
  }
}
