package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.RawRegistration;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A registered instance. It stays registered through broken connections and server restarts, until
 * it is closed or evicted, its client is closed, or the JVM exits. Thread-safe.
 */
public final class Registration implements AutoCloseable {
  static final Duration CHECK_INTERVAL = Duration.ofSeconds(3);

  private final RawRegistration raw;
  private final Value.Registration registered;

  Registration(Value value) {
    registered = (Value.Registration) value;
    raw = registered.getRegistration();
    Held.keep(raw, raw::isActive);
  }

  /** The instance's id. */
  public String id() {
    return registered.getId();
  }

  /** The service's namespace. */
  public String namespace() {
    return registered.getNamespace();
  }

  /** The service's name. */
  public String service() {
    return registered.getService();
  }

  /** The published address, {@code host:port}. */
  public String address() {
    return registered.getAddress();
  }

  /** The revision of the instance's record; 0 once it is deregistered. */
  public long revision() {
    return raw.revision();
  }

  /**
   * Why an operator or another client removed the instance. Only one that another program has
   * replaced is registered again, when that one has gone.
   */
  public Optional<RemovalReason> evicted() {
    return Optional.ofNullable(raw.evicted()).map(name -> Names.parse(RemovalReason.class, name));
  }

  /** Waits until the instance is evicted; returns false if it is deregistered first. */
  public boolean waitEvicted() {
    return waitEvictedOp(null).await();
  }

  /** Like {@link #waitEvicted()}; also returns false after the timeout. */
  public boolean waitEvicted(Duration timeout) {
    return waitEvictedOp(requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #waitEvicted()}. */
  public CompletableFuture<Boolean> waitEvictedAsync() {
    return waitEvictedOp(null).future();
  }

  /** The asynchronous form of {@link #waitEvicted(Duration)}. */
  public CompletableFuture<Boolean> waitEvictedAsync(Duration timeout) {
    return waitEvictedOp(requireNonNull(timeout, "timeout")).future();
  }

  /**
   * Changes the instance's status, weight or metadata.
   *
   * @throws NotFoundException if it is deregistered or evicted
   */
  public void update(InstanceUpdate update) {
    updateOp(update).await();
  }

  /** The asynchronous form of {@link #update}. */
  public CompletableFuture<Void> updateAsync(InstanceUpdate update) {
    return updateOp(update).future();
  }

  /** Like {@link #check(Callable, Duration)}, every 3 s. */
  public void check(Callable<Boolean> healthy) {
    check(healthy, CHECK_INTERVAL);
  }

  /**
   * Calls {@code healthy} on a background thread, now and after each interval, while the instance
   * is registered. It replaces any earlier check.
   *
   * <p>True makes the instance up. False, an exception, or no result within the interval (at least
   * 2 s) makes it down. A draining instance stays draining. A call that hangs is overtaken after
   * about 10 s.
   *
   * @param interval 10 ms to 1 h
   */
  public void check(Callable<Boolean> healthy, Duration interval) {
    requireNonNull(healthy, "healthy");
    HealthChecks.serve(checks(interval), healthy, this::logFailedCheck);
  }

  /** Removes the instance; does nothing the second time. An interrupt does not cancel it. */
  public void deregister() {
    deregisterOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #deregister}. */
  public CompletableFuture<Void> deregisterAsync() {
    return deregisterOp().future();
  }

  /** Deregisters. If no server responds, it logs a warning, and the instance expires. */
  @Override
  public void close() {
    deregisterOp().awaitClose();
  }

  @Override
  public String toString() {
    return "Registration[service=" + namespace() + "/" + service() + ", id=" + id() + "]";
  }

  Pending<Boolean> waitEvictedOp(@Nullable Duration timeout) {
    return Pending.flag(() -> raw.waitEvicted(Native.nanosOrNull(timeout)));
  }

  Pending<Void> updateOp(InstanceUpdate update) {
    return update.applyOp(raw);
  }

  Pending<Void> deregisterOp() {
    return Pending.of(
        () -> {
          Held.forget(raw);
          return raw.deregister();
        });
  }

  /** The core's requests for a health check. Closing the stream ends the checks. */
  EventStream<Value.Check> checks(Duration interval) {
    return new EventStream<>(
        Native.call(() -> raw.checks(Native.nanos(interval))), Value.Check.class::cast);
  }

  void logFailedCheck(Throwable failure) {
    Logs.notice("the health check of " + this + " threw an exception", failure);
  }
}
