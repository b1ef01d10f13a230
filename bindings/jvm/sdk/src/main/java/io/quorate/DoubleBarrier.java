package io.quorate;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** A fixed number of participants start together and end together, round after round. */
public final class DoubleBarrier {
  private final RawClient client;
  private final String name;
  private final int count;
  private @Nullable Duration ttl;
  private @Nullable Duration timeout;

  DoubleBarrier(RawClient client, String name, int count) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
    this.count = count;
  }

  /** The barrier's name. */
  public String name() {
    return name;
  }

  /** How long a participant outlives a program that dies; 10 seconds by default. */
  public DoubleBarrier ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** How long {@link #enter()} waits; without limit by default. */
  public DoubleBarrier timeout(Duration timeout) {
    this.timeout = Objects.requireNonNull(timeout, "timeout");
    return this;
  }

  /**
   * Waits until all participants have entered.
   *
   * @throws QuorateTimeoutException after the {@link #timeout}
   * @throws ConflictException if a participant has another count
   */
  public Participant enter() {
    return enterOp().await();
  }

  /** The asynchronous form of {@link #enter()}. */
  public CompletableFuture<Participant> enterAsync() {
    return enterOp().future();
  }

  Pending<Participant> enterOp() {
    return Pending.of(
        () -> client.enter(name, count, Native.nanosOrNull(ttl), Native.nanosOrNull(timeout)),
        granted -> new Participant(client, granted));
  }
}
