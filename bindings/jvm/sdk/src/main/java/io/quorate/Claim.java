package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * A queue item that no other consumer gets while this is held. {@link #close()} cannot see whether
 * its block threw, so it returns the item to the queue unless {@link #ack()} was called.
 */
public final class Claim extends Guard {
  private final QueueItem item;

  Claim(RawClient client, Value value) {
    super(client, value);
    item = QueueItem.from(Objects.requireNonNull(((Value.Guard) value).getItem()));
  }

  /** The item's id. */
  public String id() {
    return item.id();
  }

  /** The W3C header of the trace in which the item was put. A worker continues that trace. */
  public Optional<String> traceparent() {
    return item.traceparent();
  }

  CallContext context() {
    CallContext outer = CallContext.current();
    return traceparent().map(header -> outer.withTrace(header, null)).orElse(outer);
  }

  /** The item's content. */
  public Bytes value() {
    return item.value();
  }

  /** The name that the item was put with. */
  public Optional<String> name() {
    return item.name();
  }

  /** The item's priority: lower numbers come first. */
  public int priority() {
    return item.priority();
  }

  /** How often the item was claimed, including this time. */
  public long deliveries() {
    return item.deliveries();
  }

  /** Why the item's last delivery has failed, if its consumer has said so or died. */
  public Optional<String> lastError() {
    return item.lastError();
  }

  /**
   * Removes the item from the queue, also on an interrupted thread. After {@link
   * UnavailableException} or {@link QuorateTimeoutException}, the outcome is unknown.
   *
   * @throws LockLostException if the claim was lost or released before
   */
  public void ack() {
    finishOp(null).awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #ack()}. */
  public CompletableFuture<Void> ackAsync() {
    return finishOp(null).future();
  }

  /** Returns the item to the front of the queue, or sets it aside after its last delivery. */
  public void release() {
    releaseOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #release()}. */
  public CompletableFuture<Void> releaseAsync() {
    return releaseOp().future();
  }

  /** Like {@link #release()}, with a delay or an error for the item. */
  public void release(ReleaseOptions options) {
    releaseOp(options).awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #release(ReleaseOptions)}. */
  public CompletableFuture<Void> releaseAsync(ReleaseOptions options) {
    return releaseOp(options).future();
  }

  /** Sets the item aside as a dead letter now, because no retry can help. */
  public void reject(String error) {
    rejectOp(error).awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #reject(String)}. */
  public CompletableFuture<Void> rejectAsync(String error) {
    return rejectOp(error).future();
  }

  Pending<Void> rejectOp(String error) {
    String text = JobFailures.printable(Objects.requireNonNull(error, "error"));
    return endOp(() -> raw.rejectClaim(text));
  }

  /** Returns the item after a delay. This delivery does not count. */
  public void postpone(Duration delay) {
    postponeOp(delay).awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #postpone(Duration)}. */
  public CompletableFuture<Void> postponeAsync(Duration delay) {
    return postponeOp(delay).future();
  }

  Pending<Void> postponeOp(Duration delay) {
    Objects.requireNonNull(delay, "delay");
    return endOp(() -> raw.postponeClaim(Native.nanos(delay)));
  }

  Pending<Void> releaseOp(ReleaseOptions options) {
    Objects.requireNonNull(options, "options");
    return endOp(() -> raw.releaseClaim(Native.nanosOrNull(options.delay), options.error));
  }
}
