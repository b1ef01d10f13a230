package io.quorate;

import io.quorate.adapter.Tracing;
import io.quorate.internal.RawClient;
import io.quorate.internal.RawQueue;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * A queue that delivers each item until a consumer acknowledges it. Keep the object and share it:
 * it reuses its leases.
 */
public final class WorkQueue {
  /** The work on one item; see {@link WorkQueue#runWorker(Job)}. */
  @FunctionalInterface
  public interface Job {
    /** Returning acknowledges the item; {@code claim} offers fenced writes. */
    void run(Claim claim) throws Exception;
  }

  static final int DEAD_LETTERS = 100;
  private static final Tracing TRACING = Tracing.global();

  private final CompletableFuture<Void> stopped = new CompletableFuture<>();
  private final RawClient client;
  private final String name;
  private final RawQueue raw;

  WorkQueue(RawClient client, String name, QueueOptions options) {
    this.client = client;
    this.name = name;
    raw =
        Native.call(
            HoldLimits.limit(
                options.limits,
                client,
                limited ->
                    limited.queue(
                        name,
                        Native.nanosOrNull(options.ttl),
                        options.maxDeliveries,
                        options.opensAtSize,
                        options.opensOnItem,
                        options.opensOnRelease)));
  }

  /** The queue's name. */
  public String name() {
    return name;
  }

  /** Adds an item, and returns its id. */
  public Optional<String> put(String value) {
    return putOp(() -> Bytes.of(value, "value"), new ItemOptions()).await();
  }

  /** The asynchronous form of {@link #put(String)}. */
  public CompletableFuture<Optional<String>> putAsync(String value) {
    return putOp(() -> Bytes.of(value, "value"), new ItemOptions()).future();
  }

  /** Adds an item, and returns its id. */
  public Optional<String> put(Bytes value) {
    return putOp(() -> value, new ItemOptions()).await();
  }

  /** The asynchronous form of {@link #put(Bytes)}. */
  public CompletableFuture<Optional<String>> putAsync(Bytes value) {
    return putOp(() -> value, new ItemOptions()).future();
  }

  /**
   * Adds an item, and returns its id. Returns none, and adds nothing, if its idempotency key was
   * used recently.
   */
  public Optional<String> put(String value, ItemOptions options) {
    return putOp(() -> Bytes.of(value, "value"), options).await();
  }

  /** The asynchronous form of {@link #put(String, ItemOptions)}. */
  public CompletableFuture<Optional<String>> putAsync(String value, ItemOptions options) {
    return putOp(() -> Bytes.of(value, "value"), options).future();
  }

  /** Like {@link #put(String, ItemOptions)}, with a binary value. */
  public Optional<String> put(Bytes value, ItemOptions options) {
    return putOp(() -> value, options).await();
  }

  /** The asynchronous form of {@link #put(Bytes, ItemOptions)}. */
  public CompletableFuture<Optional<String>> putAsync(Bytes value, ItemOptions options) {
    return putOp(() -> value, options).future();
  }

  Pending<Optional<String>> putOp(Supplier<Bytes> value, ItemOptions options) {
    return send(() -> List.of(new NewItem(value.get(), options))).map(ids -> ids.get(0));
  }

  /** Adds many items in order, in few requests. Returns for each what {@code put} would. */
  public List<Optional<String>> putAll(List<NewItem> items) {
    return putAllOp(items).await();
  }

  /** The asynchronous form of {@link #putAll(List)}. */
  public CompletableFuture<List<Optional<String>>> putAllAsync(List<NewItem> items) {
    return putAllOp(items).future();
  }

  Pending<List<Optional<String>>> putAllOp(List<NewItem> items) {
    return send(() -> items);
  }

  private Pending<List<Optional<String>>> send(Supplier<List<NewItem>> items) {
    String active = TRACING.parent(Map.of()).traceparent();
    String trace = active.isEmpty() ? CallContext.current().traceparent().orElse("") : active;
    return Pending.of(
        () -> raw.putAll(items.get().stream().map(NewItem::raw).toList(), trace),
        ids ->
            ((Value.Texts) ids)
                .getTexts().stream()
                    .map(id -> Optional.of(id).filter(text -> !text.isEmpty()))
                    .toList());
  }

  /**
   * Calls {@code job} for each item, through any outage, until {@link #stop()}. Returning
   * acknowledges the item. An exception is logged and stored with the item, which is delivered
   * again after a delay. Each job has a thread of its own, which is interrupted if its claim is
   * lost.
   *
   * @throws CancelledException after an interrupt, once the items in hand are finished
   * @throws ClosedException once the client is closed
   */
  public void runWorker(Job job) {
    runWorker(new WorkerOptions(), job);
  }

  /**
   * The asynchronous form of {@link #runWorker(Job)}: a job ends when its stage completes.
   * Cancelling the future stops the loop, but no job that has started.
   */
  public CompletableFuture<Void> runWorkerAsync(Function<Claim, ? extends CompletionStage<?>> job) {
    return runWorkerAsync(new WorkerOptions(), job);
  }

  /** Like {@link #runWorker(Job)}, with options. */
  public void runWorker(WorkerOptions options, Job job) {
    Objects.requireNonNull(job, "job");
    loop(options)
        .run(
            claim -> {
              try (var scope = claim.context().attach()) {
                job.run(claim);
              }
            });
  }

  /** The asynchronous form of {@link #runWorker(WorkerOptions, Job)}. */
  public CompletableFuture<Void> runWorkerAsync(
      WorkerOptions options, Function<Claim, ? extends CompletionStage<?>> job) {
    Objects.requireNonNull(job, "job");
    return loop(options)
        .future(
            claim -> {
              try (var scope = claim.context().attach()) {
                return job.apply(claim);
              }
            });
  }

  JobLoop<Claim> loop(WorkerOptions options) {
    Objects.requireNonNull(options, "options");
    return new JobLoop<>(
        () ->
            raw.runner(
                options.concurrency,
                Native.nanosOrNull(options.retryDelay),
                Native.nanosOrNull(options.maxRetryDelay)),
        granted -> new Claim(client, granted),
        stopped);
  }

  /**
   * Makes every {@code runWorker} of this object return once its items are finished, also a later
   * one. This never waits.
   */
  public void stop() {
    stopped.complete(null);
  }

  /** Waits for the next item. */
  public Claim claim() {
    return claimOp(null).await();
  }

  /** The asynchronous form of {@link #claim()}. */
  public CompletableFuture<Claim> claimAsync() {
    return claimOp(null).future();
  }

  /**
   * Waits for the next item; a timeout of zero tries once.
   *
   * @throws QuorateTimeoutException if there is none in time
   */
  public Claim claim(Duration timeout) {
    return claimOp(Objects.requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #claim(Duration)}. */
  public CompletableFuture<Claim> claimAsync(Duration timeout) {
    return claimOp(Objects.requireNonNull(timeout, "timeout")).future();
  }

  Pending<Claim> claimOp(@Nullable Duration timeout) {
    return Pending.of(
        () -> raw.claim(Native.nanosOrNull(timeout)), granted -> new Claim(client, granted));
  }

  /** Opens a conditional queue, whatever its conditions. Fails if the queue has none. */
  public void release() {
    releaseOp().await();
  }

  /** The asynchronous form of {@link #release()}. */
  public CompletableFuture<Void> releaseAsync() {
    return releaseOp().future();
  }

  Pending<Void> releaseOp() {
    return Pending.of(raw::release);
  }

  /** Counts the items and the waiting consumers. */
  public QueueStatus status() {
    return statusOp().await();
  }

  /** The asynchronous form of {@link #status()}. */
  public CompletableFuture<QueueStatus> statusAsync() {
    return statusOp().future();
  }

  Pending<QueueStatus> statusOp() {
    return Pending.of(raw::status, QueueStatus::from);
  }

  /** The first 100 items that were set aside. */
  public List<QueueItem> deadLetters() {
    return deadLetters(DEAD_LETTERS);
  }

  /** The asynchronous form of {@link #deadLetters()}. */
  public CompletableFuture<List<QueueItem>> deadLettersAsync() {
    return deadLettersAsync(DEAD_LETTERS);
  }

  /** The first {@code limit} items that were set aside; at most 1000. */
  public List<QueueItem> deadLetters(int limit) {
    return items(ItemState.DEAD, limit);
  }

  /** The asynchronous form of {@link #deadLetters(int)}. */
  public CompletableFuture<List<QueueItem>> deadLettersAsync(int limit) {
    return itemsAsync(ItemState.DEAD, limit);
  }

  /** The first {@code limit} items in a state; at most 1000. */
  public List<QueueItem> items(ItemState state, int limit) {
    return itemsOp(state, limit).await();
  }

  /** The asynchronous form of {@link #items(ItemState, int)}. */
  public CompletableFuture<List<QueueItem>> itemsAsync(ItemState state, int limit) {
    return itemsOp(state, limit).future();
  }

  Pending<List<QueueItem>> itemsOp(ItemState state, int limit) {
    return Pending.of(
        () -> raw.items(Names.of(state), limit),
        value -> ((Value.Items) value).getItems().stream().map(QueueItem::from).toList());
  }

  /** Makes a delayed item or a dead letter ready now. Returns whether the queue has the item. */
  public boolean retry(String id) {
    return retryOp(id).await();
  }

  /** The asynchronous form of {@link #retry(String)}. */
  public CompletableFuture<Boolean> retryAsync(String id) {
    return retryOp(id).future();
  }

  Pending<Boolean> retryOp(String id) {
    return Pending.flag(() -> raw.retry(id));
  }

  /** Deletes an item in any state. Returns whether the queue had it. */
  public boolean remove(String id) {
    return removeOp(id).await();
  }

  /** The asynchronous form of {@link #remove(String)}. */
  public CompletableFuture<Boolean> removeAsync(String id) {
    return removeOp(id).future();
  }

  Pending<Boolean> removeOp(String id) {
    return Pending.flag(() -> raw.remove(id));
  }

  /** Delivers no item until {@link #resume()}. Puts and running jobs go on. */
  public void pause() {
    pauseOp().await();
  }

  /** The asynchronous form of {@link #pause()}. */
  public CompletableFuture<Void> pauseAsync() {
    return pauseOp().future();
  }

  Pending<Void> pauseOp() {
    return Pending.of(raw::pause);
  }

  /** Ends a pause. */
  public void resume() {
    resumeOp().await();
  }

  /** The asynchronous form of {@link #resume()}. */
  public CompletableFuture<Void> resumeAsync() {
    return resumeOp().future();
  }

  Pending<Void> resumeOp() {
    return Pending.of(raw::resume);
  }

  /** Makes the items that were set aside ready again, with no deliveries; returns how many. */
  public long requeueDeadLetters() {
    return requeueDeadLettersOp().await();
  }

  /** The asynchronous form of {@link #requeueDeadLetters()}. */
  public CompletableFuture<Long> requeueDeadLettersAsync() {
    return requeueDeadLettersOp().future();
  }

  Pending<Long> requeueDeadLettersOp() {
    return Pending.count(raw::requeueDeadLetters);
  }

  /** Deletes all items that are not claimed; returns how many. */
  public long purge() {
    return purgeOp().await();
  }

  /** The asynchronous form of {@link #purge()}. */
  public CompletableFuture<Long> purgeAsync() {
    return purgeOp().future();
  }

  Pending<Long> purgeOp() {
    return Pending.count(raw::purge);
  }

  /** Allows new settings. Items stay, and a closed queue stays closed. */
  public void reset() {
    resetOp().await();
  }

  /** The asynchronous form of {@link #reset()}. */
  public CompletableFuture<Void> resetAsync() {
    return resetOp().future();
  }

  Pending<Void> resetOp() {
    return Pending.of(raw::reset);
  }
}
