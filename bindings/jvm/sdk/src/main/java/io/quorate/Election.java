package io.quorate;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** An election, which has one leader at a time. Candidates win in the order of arrival. */
public final class Election {
  private final RawClient client;
  private final String name;
  private @Nullable Duration ttl;
  private @Nullable Duration timeout;

  Election(RawClient client, String name) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
  }

  /** The election's name. */
  public String name() {
    return name;
  }

  /** How long leadership outlives a program that dies; 10 seconds by default. */
  public Election ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** How long a campaign waits; without limit by default. Zero tries once. */
  public Election timeout(Duration timeout) {
    this.timeout = Objects.requireNonNull(timeout, "timeout");
    return this;
  }

  /**
   * Waits to become the leader; others then see {@code value}.
   *
   * @throws QuorateTimeoutException after the {@link #timeout}
   */
  public Leadership campaign(String value) {
    return campaignOp(() -> Bytes.of(value, "value")).await();
  }

  /** The asynchronous form of {@link #campaign(String)}. */
  public CompletableFuture<Leadership> campaignAsync(String value) {
    return campaignOp(() -> Bytes.of(value, "value")).future();
  }

  /** Like {@link #campaign(String)}, with a binary value. */
  public Leadership campaign(Bytes value) {
    return campaignOp(() -> value).await();
  }

  /** The asynchronous form of {@link #campaign(Bytes)}. */
  public CompletableFuture<Leadership> campaignAsync(Bytes value) {
    return campaignOp(() -> value).future();
  }

  Pending<Leadership> campaignOp(Supplier<Bytes> value) {
    return Pending.of(
        () ->
            client.campaign(
                name,
                Bytes.array(value.get(), "value"),
                Native.nanosOrNull(ttl),
                Native.nanosOrNull(timeout)),
        granted -> new Leadership(client, granted));
  }

  /** The current leader, if there is one. */
  public Optional<Leader> leader() {
    return leaderOp().await();
  }

  /** The asynchronous form of {@link #leader()}. */
  public CompletableFuture<Optional<Leader>> leaderAsync() {
    return leaderOp().future();
  }

  Pending<Optional<Leader>> leaderOp() {
    return Pending.optional(() -> client.leader(name), Leader::from);
  }

  /** The current leader, and then each new leader and each new value. */
  public EventStream<Leader> observe() {
    return new EventStream<>(Native.call(() -> client.observe(name)), Leader::from);
  }
}
