package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.RawGroup;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * A group of partitions, each of which one live worker owns. They are a {@link #count}, or else the
 * names that were {@linkplain #add added}. Each setter changes and returns this object.
 */
public final class Partitions {
  /** The work on one partition; see {@link Partitions#run}. */
  @FunctionalInterface
  public interface Job {
    /** Works until the partition {@linkplain Partition#isStopping() is stopping}. */
    void run(Partition partition) throws Exception;
  }

  private final CompletableFuture<Void> stopped = new CompletableFuture<>();
  private final RawClient client;
  private final String name;
  private @Nullable Long count;
  private @Nullable Duration ttl;
  private @Nullable Long weight;
  private @Nullable String worker;
  private @Nullable Duration grace;
  private @Nullable Duration handoverTimeout;
  private @Nullable HoldLimits limits;
  private @Nullable String service;
  private @Nullable Instance instance;

  Partitions(RawClient client, String name) {
    this.client = client;
    this.name = Objects.requireNonNull(name, "name");
  }

  /** The group's name. */
  public String name() {
    return name;
  }

  /** The number of partitions, 1 to 16384. All workers must state the same. */
  public Partitions count(int count) {
    this.count = (long) count;
    return this;
  }

  /** The time after which other workers take over from a dead one; 10 seconds by default. */
  public Partitions ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** This worker's share relative to the others, 1 to 65535; 100 by default. */
  public Partitions weight(int weight) {
    this.weight = (long) weight;
    return this;
  }

  /**
   * A stable name, under which a restarted worker gets its partitions back. While another process
   * has the name, this one stands by.
   */
  public Partitions worker(String worker) {
    this.worker = Objects.requireNonNull(worker, "worker");
    return this;
  }

  /**
   * How long the partitions of a {@linkplain #worker named worker} wait for its return; 30 seconds
   * by default. With zero, they move at once.
   */
  public Partitions grace(Duration grace) {
    this.grace = Objects.requireNonNull(grace, "grace");
    return this;
  }

  /**
   * How long a job may go on after it was asked to stop; 30 seconds by default. Its partition is
   * then lost, and passes on at the latest a TTL later.
   */
  public Partitions handoverTimeout(Duration handoverTimeout) {
    this.handoverTimeout = Objects.requireNonNull(handoverTimeout, "handoverTimeout");
    return this;
  }

  /**
   * A maximum time for each job, and a health check. While that fails, the worker is not in the
   * group.
   */
  public Partitions limits(HoldLimits limits) {
    this.limits = Objects.requireNonNull(limits, "limits");
    return this;
  }

  /**
   * Makes each later {@code run} register this instance while it lasts. A pick of the service with
   * a key then goes to the owner of {@linkplain #partitionOf(String) that key's partition}.
   */
  public Partitions register(String service, String address) {
    return register(service, address, new RegisterOptions());
  }

  /** Like {@link #register(String, String)}, with options. */
  public Partitions register(String service, String address, RegisterOptions options) {
    instance = Objects.requireNonNull(options, "options").instance(address);
    this.service = Objects.requireNonNull(service, "service");
    return this;
  }

  /**
   * Joins the group as one worker, and calls {@code job} for each partition that it owns, through
   * any outage, until {@link #stop()}. Each job has a thread of its own, which is interrupted if
   * its partition is lost, but not by a handover.
   *
   * <p>An exception is logged, and only that partition starts again, after a backoff. A job that
   * returns unasked starts again after a second.
   *
   * @throws ConflictException if the group has another count
   * @throws CancelledException after an interrupt, once the partitions are handed over
   * @throws ClosedException once the client is closed
   */
  public void run(Job job) {
    loop().run(Objects.requireNonNull(job, "job")::run);
  }

  /**
   * The asynchronous form of {@link #run}: a job ends when its stage completes. Cancelling the
   * future begins the handover.
   */
  public CompletableFuture<Void> runAsync(Function<Partition, ? extends CompletionStage<?>> job) {
    return loop().future(job);
  }

  JobLoop<Partition> loop() {
    return new JobLoop<>(
        HoldLimits.limit(limits, client, limited -> limited.runPartitions(raw())),
        granted -> new Partition(client, granted),
        stopped);
  }

  /**
   * Makes every {@code run} of this object hand its partitions over and return, also a later one.
   * This never waits.
   */
  public void stop() {
    stopped.complete(null);
  }

  /** Adds partitions to a group without a count, all or none. Known names are ignored. */
  public void add(Collection<String> names) {
    addOp(names).await();
  }

  /** The asynchronous form of {@link #add}. */
  public CompletableFuture<Void> addAsync(Collection<String> names) {
    return addOp(names).future();
  }

  Pending<Void> addOp(Collection<String> names) {
    List<String> copy = List.copyOf(Objects.requireNonNull(names, "names"));
    return Pending.of(() -> client.addPartitions(raw(), copy));
  }

  /** Removes partitions and their checkpoints, all or none. Their jobs are asked to stop. */
  public void remove(Collection<String> names) {
    removeOp(names).await();
  }

  /** The asynchronous form of {@link #remove}. */
  public CompletableFuture<Void> removeAsync(Collection<String> names) {
    return removeOp(names).future();
  }

  Pending<Void> removeOp(Collection<String> names) {
    List<String> copy = List.copyOf(Objects.requireNonNull(names, "names"));
    return Pending.of(() -> client.removePartitions(raw(), copy));
  }

  /**
   * The name of the partition that a pick with this {@linkplain Call#hash(String) key} reaches. In
   * a group of names, that is the key.
   */
  public String partitionOf(String key) {
    return partitionOf(Bytes.of(key, "key"));
  }

  /** Like {@link #partitionOf(String)}, for a binary key. */
  public String partitionOf(Bytes key) {
    return Native.call(() -> client.partitionOf(raw(), Bytes.array(key, "key")));
  }

  private RawGroup raw() {
    return new RawGroup(
        name,
        count,
        Native.nanosOrNull(ttl),
        weight,
        worker,
        Native.nanosOrNull(grace),
        Native.nanosOrNull(handoverTimeout),
        service,
        instance == null ? null : instance.raw());
  }
}
