package io.quorate;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** An election, which has one leader at a time. Candidates win in the order of arrival. */
public final class Election {
  /**
   * The work of a leader; see {@link Election#runAsLeader(String, Job)}.
   *
   * @param <E> the checked exception that it throws, if any
   */
  @FunctionalInterface
  public interface Job<E extends Exception> {
    /** Works until its thread is interrupted; {@code leadership} offers fenced writes. */
    void run(Leadership leadership) throws E;
  }

  private final CompletableFuture<Void> cancelled = new CompletableFuture<>();
  private final RawClient client;
  private final String name;
  private @Nullable Duration ttl;
  private @Nullable Duration timeout;
  private @Nullable HoldLimits limits;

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

  /** Ends the leadership if this program hangs; no limits by default. */
  public Election limits(HoldLimits limits) {
    this.limits = Objects.requireNonNull(limits, "limits");
    return this;
  }

  /**
   * Calls {@code job} whenever this program becomes the leader, also after outages; others then see
   * {@code value}. The {@link #timeout} does not apply.
   *
   * <p>The job has a thread of its own, which is interrupted if the leadership is lost. While a
   * server has the lease, no other leader starts before the job has ended. The next campaign then
   * begins, as it does if an outage has caused the job's exception. If the job returns while it
   * leads, or throws for another reason, this resigns and does the same.
   *
   * @throws CancelledException after {@link #cancel()} or an interrupt, once the job has ended
   * @throws ClosedException once the client is closed
   */
  public <E extends Exception> void runAsLeader(String value, Job<E> job) throws E {
    runAsLeader(Bytes.of(value, "value"), job);
  }

  /**
   * The asynchronous form of {@link #runAsLeader(String, Job)}: the job ends when its stage
   * completes, and has to watch for the loss itself.
   */
  public CompletableFuture<Void> runAsLeaderAsync(
      String value, Function<Leadership, ? extends CompletionStage<?>> job) {
    return loop(() -> Bytes.of(value, "value")).future(job);
  }

  /** Like {@link #runAsLeader(String, Job)}, with a binary value. */
  public <E extends Exception> void runAsLeader(Bytes value, Job<E> job) throws E {
    loop(() -> value).run(Objects.requireNonNull(job, "job")::run);
  }

  /** The asynchronous form of {@link #runAsLeader(Bytes, Job)}. */
  public CompletableFuture<Void> runAsLeaderAsync(
      Bytes value, Function<Leadership, ? extends CompletionStage<?>> job) {
    return loop(() -> value).future(job);
  }

  JobLoop<Leadership> loop(Supplier<Bytes> value) {
    return new JobLoop<>(
        HoldLimits.limit(
            limits,
            client,
            limited ->
                limited.runAsLeader(
                    name, Bytes.array(value.get(), "value"), Native.nanosOrNull(ttl))),
        granted -> new Leadership(client, granted),
        cancelled);
  }

  /**
   * Makes every {@code runAsLeader} of this object throw {@link CancelledException}, also a later
   * one. Its job first sees a loss. This never waits.
   */
  public void cancel() {
    cancelled.complete(null);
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
        HoldLimits.limit(
            limits,
            client,
            limited ->
                limited.campaign(
                    name,
                    Bytes.array(value.get(), "value"),
                    Native.nanosOrNull(ttl),
                    Native.nanosOrNull(timeout))),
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
