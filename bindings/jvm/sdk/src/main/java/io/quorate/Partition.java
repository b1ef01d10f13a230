package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** A partition that this worker owns. Its next owner starts when the job has returned. */
public final class Partition extends LockGuard {
  Partition(RawClient client, Value value) {
    super(client, value);
  }

  /** The partition's name. In a group with a count, that is its index as text. */
  @Override
  public String name() {
    return name;
  }

  /** The partition's number, from 0; empty in a group of names. */
  public OptionalInt index() {
    Integer index = Native.call(raw::index);
    return index == null ? OptionalInt.empty() : OptionalInt.of(index);
  }

  /** The value that this or an earlier owner has last saved, from memory. */
  public Optional<Bytes> checkpoint() {
    return Optional.ofNullable(Native.call(raw::checkpoint)).map(Bytes::new);
  }

  /**
   * Writes the checkpoint, of at most 16 KiB. That also works during a handover.
   *
   * @throws LockLostException if this worker no longer owns the partition
   */
  public void save(String checkpoint) {
    saveOp(() -> Bytes.of(checkpoint, "checkpoint")).await();
  }

  /** The asynchronous form of {@link #save(String)}. */
  public CompletableFuture<Void> saveAsync(String checkpoint) {
    return saveOp(() -> Bytes.of(checkpoint, "checkpoint")).future();
  }

  /** Like {@link #save(String)}, with a binary value. */
  public void save(Bytes checkpoint) {
    saveOp(() -> checkpoint).await();
  }

  /** The asynchronous form of {@link #save(Bytes)}. */
  public CompletableFuture<Void> saveAsync(Bytes checkpoint) {
    return saveOp(() -> checkpoint).future();
  }

  Pending<Void> saveOp(Supplier<Bytes> checkpoint) {
    return Pending.of(() -> raw.save(Bytes.array(checkpoint.get(), "checkpoint")));
  }

  /**
   * Whether the job should return: a handover is requested, the run is stopped, or the partition is
   * lost. Unless it is lost, {@code save} and fenced writes still work.
   */
  public boolean isStopping() {
    return Native.call(raw::isStopping);
  }

  /** Waits until the partition {@linkplain #isStopping() is stopping}, and returns {@code true}. */
  public boolean waitStopping() {
    return waitStoppingOp(null).await();
  }

  /** The asynchronous form of {@link #waitStopping()}. */
  public CompletableFuture<Boolean> waitStoppingAsync() {
    return waitStoppingOp(null).future();
  }

  /** Like {@link #waitStopping()}, and returns {@code false} after the timeout. */
  public boolean waitStopping(Duration timeout) {
    return waitStoppingOp(Objects.requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #waitStopping(Duration)}. */
  public CompletableFuture<Boolean> waitStoppingAsync(Duration timeout) {
    return waitStoppingOp(Objects.requireNonNull(timeout, "timeout")).future();
  }

  Pending<Boolean> waitStoppingOp(@Nullable Duration timeout) {
    return Pending.flag(() -> raw.waitStopping(Native.nanosOrNull(timeout)));
  }
}
