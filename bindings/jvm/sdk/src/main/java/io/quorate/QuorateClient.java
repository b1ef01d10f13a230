package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * A connection to a Quorate cluster. It is thread-safe, and one serves a whole program. Heartbeats,
 * lease renewals and reconnects run on native threads, so garbage collection does not delay them.
 *
 * <pre>{@code
 * try (QuorateClient client = QuorateClient.open("127.0.0.1:2379");
 *     LockGuard guard = client.lock("ledger").acquire()) {
 *   guard.put("balance", "42");
 * }
 * }</pre>
 *
 * <p>The {@linkplain io.quorate package} describes how calls wait and how to cancel them.
 */
public final class QuorateClient implements AutoCloseable {
  final RawClient raw;

  /** Names the client in JNI calls. */
  final long number;

  /** The adapters read it for each call, and it never changes once it is set. */
  private volatile @Nullable String caller;

  QuorateClient(RawClient raw) {
    this.raw = raw;
    number = raw.number();
  }

  /** A builder for a client with options. */
  public static ClientBuilder builder() {
    return new ClientBuilder();
  }

  /** Opens a client with default options. See {@link ClientBuilder#endpoints(String...)}. */
  public static QuorateClient open(String... endpoints) {
    return builder().endpoints(endpoints).build();
  }

  /** Waits until a server responds. No other call needs this first. */
  public void connected() {
    connectedOp().await();
  }

  /** The asynchronous form of {@link #connected()}. */
  public CompletableFuture<Void> connectedAsync() {
    return connectedOp().future();
  }

  Pending<Void> connectedOp() {
    return Pending.of(raw::connected);
  }

  /** The state of the connection, from memory. */
  public ConnectionState connectionState() {
    return Names.parse(ConnectionState.class, raw.connectionState());
  }

  /**
   * Deregisters this client's instances, revokes its leases and ends its streams, also on an
   * interrupted thread. Later calls throw {@link ClosedException}.
   *
   * <p>Every {@link Guard} is lost. Work may still run under it, so it passes on when it is closed,
   * which throws {@link LockLostException}, or after its TTL.
   */
  @Override
  public void close() {
    closeOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #close()}. */
  public CompletableFuture<Void> closeAsync() {
    return closeOp().future();
  }

  Pending<Void> closeOp() {
    return Pending.of(
        raw::shutdown,
        closed -> {
          OpenClients.remove(this);
          return null;
        });
  }

  // Keys

  /**
   * Writes a key. For a lease or the previous value, {@link #execute} an {@link Op#put(String,
   * String)}.
   */
  public PutResult put(String key, String value) {
    return putOp(key, value).await();
  }

  /** The asynchronous form of {@link #put(String, String)}. */
  public CompletableFuture<PutResult> putAsync(String key, String value) {
    return putOp(key, value).future();
  }

  /** Writes a binary key and value. */
  public PutResult put(Bytes key, Bytes value) {
    return executeOp(Op.put(key, value)).await();
  }

  /** The asynchronous form of {@link #put(Bytes, Bytes)}. */
  public CompletableFuture<PutResult> putAsync(Bytes key, Bytes value) {
    return executeOp(Op.put(key, value)).future();
  }

  Pending<PutResult> putOp(String key, String value) {
    return Op.execute(raw::execute, () -> Op.put(key, value));
  }

  /** Reads a key. For an earlier revision, {@link #execute} an {@link Op#get(String)}. */
  public Optional<KeyValue> get(String key) {
    return getOp(() -> Bytes.of(key, "key")).await();
  }

  /** The asynchronous form of {@link #get(String)}. */
  public CompletableFuture<Optional<KeyValue>> getAsync(String key) {
    return getOp(() -> Bytes.of(key, "key")).future();
  }

  /** Reads a binary key. */
  public Optional<KeyValue> get(Bytes key) {
    return getOp(() -> key).await();
  }

  /** The asynchronous form of {@link #get(Bytes)}. */
  public CompletableFuture<Optional<KeyValue>> getAsync(Bytes key) {
    return getOp(() -> key).future();
  }

  Pending<Optional<KeyValue>> getOp(Supplier<Bytes> key) {
    return Op.execute(raw::execute, () -> Op.get(key.get()))
        .map(found -> found.kvs().stream().findFirst());
  }

  /** Reads the keys with a prefix. For options, {@link #execute} an {@link Op#range(String)}. */
  public RangeResult range(String prefix) {
    return rangeOp(() -> Bytes.of(prefix, "prefix")).await();
  }

  /** The asynchronous form of {@link #range(String)}. */
  public CompletableFuture<RangeResult> rangeAsync(String prefix) {
    return rangeOp(() -> Bytes.of(prefix, "prefix")).future();
  }

  /** Reads the keys with a binary prefix. */
  public RangeResult range(Bytes prefix) {
    return rangeOp(() -> prefix).await();
  }

  /** The asynchronous form of {@link #range(Bytes)}. */
  public CompletableFuture<RangeResult> rangeAsync(Bytes prefix) {
    return rangeOp(() -> prefix).future();
  }

  Pending<RangeResult> rangeOp(Supplier<Bytes> prefix) {
    return Op.execute(raw::execute, () -> Op.range(prefix.get()));
  }

  /** Deletes a key. For a prefix, {@link #execute} an {@link Op#delete(String)}. */
  public DeleteResult delete(String key) {
    return deleteOp(() -> Bytes.of(key, "key")).await();
  }

  /** The asynchronous form of {@link #delete(String)}. */
  public CompletableFuture<DeleteResult> deleteAsync(String key) {
    return deleteOp(() -> Bytes.of(key, "key")).future();
  }

  /** Deletes a binary key. */
  public DeleteResult delete(Bytes key) {
    return deleteOp(() -> key).await();
  }

  /** The asynchronous form of {@link #delete(Bytes)}. */
  public CompletableFuture<DeleteResult> deleteAsync(Bytes key) {
    return deleteOp(() -> key).future();
  }

  Pending<DeleteResult> deleteOp(Supplier<Bytes> key) {
    return Op.execute(raw::execute, () -> Op.delete(key.get()));
  }

  /**
   * Runs an operation with options, or a transaction. A write that is cancelled, or that fails with
   * {@link UnavailableException} or {@link QuorateTimeoutException}, may have taken effect.
   */
  public <R extends OpResult> R execute(Op<R> op) {
    return executeOp(op).await();
  }

  /** The asynchronous form of {@link #execute(Op)}. */
  public <R extends OpResult> CompletableFuture<R> executeAsync(Op<R> op) {
    return executeOp(op).future();
  }

  <R extends OpResult> Pending<R> executeOp(Op<R> op) {
    return Op.execute(raw::execute, () -> op);
  }

  /** Discards all versions older than {@code revision}. */
  public void compact(long revision) {
    compactOp(revision).await();
  }

  /** The asynchronous form of {@link #compact(long)}. */
  public CompletableFuture<Void> compactAsync(long revision) {
    return compactOp(revision).future();
  }

  Pending<Void> compactOp(long revision) {
    return Pending.of(() -> raw.compact(revision));
  }

  /** Watches a key from now on. */
  public EventStream<WatchBatch> watch(String key) {
    return watch(key, new WatchOptions());
  }

  /** Watches a binary key from now on. */
  public EventStream<WatchBatch> watch(Bytes key) {
    return watch(key, new WatchOptions());
  }

  /**
   * Watches a key or a prefix: every change, in order and without gaps. The stream throws {@link
   * OutOfRangeException} if the history that it needs was compacted.
   *
   * <p>Without a start revision, this waits for a server. The stream then delivers every later
   * write.
   */
  public EventStream<WatchBatch> watch(String key, WatchOptions options) {
    return watch(Bytes.of(key, "key"), options);
  }

  /** Like {@link #watch(String, WatchOptions)}, with a binary key. */
  public EventStream<WatchBatch> watch(Bytes key, WatchOptions options) {
    EventStream<WatchBatch> stream = startWatch(key, options);
    if (options.startRevision == 0) {
      try {
        Pending.of(raw::watchesStarted).await();
      } catch (RuntimeException failure) {
        stream.close();
        throw failure;
      }
    }
    return stream;
  }

  /** Does not wait for a server. */
  EventStream<WatchBatch> startWatch(Bytes key, WatchOptions options) {
    byte[] bytes = Bytes.array(key, "key");
    return new EventStream<>(
        Native.call(
            () -> raw.watch(bytes, options.prefix, options.startRevision, options.previous)),
        WatchBatch::from);
  }

  // Locks, elections and leases

  /** Names a lock. Nothing is locked until {@link LockRequest#acquire()}. */
  public LockRequest lock(String name) {
    return new LockRequest(raw, name, null);
  }

  /** Names a lock with up to {@code limit} holders. */
  public LockRequest semaphore(String name, int limit) {
    return new LockRequest(raw, name, limit);
  }

  /** Names an election. */
  public Election election(String name) {
    return new Election(raw, name);
  }

  /** Takes a lease, and renews it until it is closed. */
  public Lease lease(Duration ttl) {
    return leaseOp(ttl).await();
  }

  /** The asynchronous form of {@link #lease(Duration)}. */
  public CompletableFuture<Lease> leaseAsync(Duration ttl) {
    return leaseOp(ttl).future();
  }

  Pending<Lease> leaseOp(Duration ttl) {
    return Pending.of(
        () -> raw.lease(Native.nanos(Objects.requireNonNull(ttl, "ttl"))),
        value -> new Lease(this, (Value.Lease) value));
  }

  /** The remaining time and the keys of any program's lease; empty if there is no such lease. */
  public Optional<LeaseInfo> leaseTimeToLive(long id) {
    return leaseTimeToLiveOp(id).await();
  }

  /** The asynchronous form of {@link #leaseTimeToLive(long)}. */
  public CompletableFuture<Optional<LeaseInfo>> leaseTimeToLiveAsync(long id) {
    return leaseTimeToLiveOp(id).future();
  }

  Pending<Optional<LeaseInfo>> leaseTimeToLiveOp(long id) {
    return Pending.optional(() -> raw.leaseTimeToLive(id), LeaseInfo::from);
  }

  // Queues, barriers, schedules and partitions

  /** A work queue with its stored settings, or the defaults. */
  public WorkQueue queue(String name) {
    return queue(name, new QueueOptions());
  }

  /** A work queue with the given settings. */
  public WorkQueue queue(String name, QueueOptions options) {
    return new WorkQueue(raw, name, options);
  }

  /** The names of the queues that have this prefix, and which the user may read. */
  public List<String> queues(String prefix) {
    return queuesOp(prefix).await();
  }

  /** The asynchronous form of {@link #queues(String)}. */
  public CompletableFuture<List<String>> queuesAsync(String prefix) {
    return queuesOp(prefix).future();
  }

  Pending<List<String>> queuesOp(String prefix) {
    return Pending.of(
        () -> raw.queues(prefix), names -> List.copyOf(((Value.Texts) names).getTexts()));
  }

  /** Names a barrier. */
  public Barrier barrier(String name) {
    return new Barrier(raw, name);
  }

  /** Names a barrier that {@code count} participants enter together and leave together. */
  public DoubleBarrier doubleBarrier(String name, int count) {
    return new DoubleBarrier(raw, name, count);
  }

  /** Names one time of a job's schedule. Pass the scheduled time, not the current time. */
  public Once once(String name, Instant scheduled) {
    return new Once(raw, name, scheduled);
  }

  /**
   * Names a job and its times. Nothing runs until {@link Schedule#run}.
   *
   * @param when a cron expression of five fields, or of six with seconds first; or a period such as
   *     {@code 15m}
   */
  public Schedule schedule(String name, String when) {
    return new Schedule(raw, name, when);
  }

  /** Names a group of partitions, which its live workers divide among them. */
  public Partitions partitions(String name) {
    return new Partitions(raw, name);
  }

  // Registration and discovery

  /**
   * Registers an instance, and keeps it registered until the result or this client is closed.
   *
   * @param address {@code host:port}, or only a port, to publish the host by which this client
   *     reaches the server
   */
  public Registration register(String service, String address) {
    return registerOp(service, address, new RegisterOptions()).await();
  }

  /** The asynchronous form of {@link #register(String, String)}. */
  public CompletableFuture<Registration> registerAsync(String service, String address) {
    return registerOp(service, address, new RegisterOptions()).future();
  }

  /** Like {@link #register(String, String)}, with options. */
  public Registration register(String service, String address, RegisterOptions options) {
    return registerOp(service, address, options).await();
  }

  /** The asynchronous form of {@link #register(String, String, RegisterOptions)}. */
  public CompletableFuture<Registration> registerAsync(
      String service, String address, RegisterOptions options) {
    return registerOp(service, address, options).future();
  }

  Pending<Registration> registerOp(String service, String address, RegisterOptions options) {
    return Pending.of(
        () -> raw.register(service, options.instance(address).raw()), Registration::new);
  }

  /**
   * The instances of a service. The first call subscribes to it and waits for a server; later ones
   * read the cache.
   */
  public ServiceView discover(String service) {
    return discoverOp(service, null).await();
  }

  /** The asynchronous form of {@link #discover(String)}. */
  public CompletableFuture<ServiceView> discoverAsync(String service) {
    return discoverOp(service, null).future();
  }

  /** Like {@link #discover(String)}, with a timeout other than the request timeout. */
  public ServiceView discover(String service, Duration timeout) {
    return discoverOp(service, Objects.requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #discover(String, Duration)}. */
  public CompletableFuture<ServiceView> discoverAsync(String service, Duration timeout) {
    return discoverOp(service, Objects.requireNonNull(timeout, "timeout")).future();
  }

  Pending<ServiceView> discoverOp(String service, @Nullable Duration timeout) {
    return Pending.of(
        () -> raw.discover(service, Native.nanosOrNull(timeout)),
        value -> ServiceView.from(((Value.View) value).getView()));
  }

  /** A snapshot of a service's instances, and then each change. */
  public EventStream<ServiceEvent> watchService(String service) {
    return new EventStream<>(Native.call(() -> raw.watchService(service)), ServiceEvent::from);
  }

  /** The services in this client's namespace. */
  public List<ServiceSummary> listServices() {
    return listServicesOp(null).await();
  }

  /** The asynchronous form of {@link #listServices()}. */
  public CompletableFuture<List<ServiceSummary>> listServicesAsync() {
    return listServicesOp(null).future();
  }

  /** The services in a namespace. */
  public List<ServiceSummary> listServices(String namespace) {
    return listServicesOp(Objects.requireNonNull(namespace, "namespace")).await();
  }

  /** The asynchronous form of {@link #listServices(String)}. */
  public CompletableFuture<List<ServiceSummary>> listServicesAsync(String namespace) {
    return listServicesOp(Objects.requireNonNull(namespace, "namespace")).future();
  }

  Pending<List<ServiceSummary>> listServicesOp(@Nullable String namespace) {
    return Pending.of(
        () -> raw.listServices(namespace),
        value ->
            ((Value.Services) value).getServices().stream().map(ServiceSummary::from).toList());
  }

  // Picks and policies

  /** Subscribes to a service, and returns a handle for frequent picks. It does not wait. */
  public Service service(String service) {
    return new Service(Native.call(() -> raw.service(service)));
  }

  /** Like {@link Service#pick()}, by the service's name. */
  public Pick pick(String service) {
    return pick(service, new Call());
  }

  /** Like {@link Service#pick(Call)}, by the service's name. */
  public Pick pick(String service, Call call) {
    return Pick.from(raw, number, call.encode(Objects.requireNonNull(service, "service")));
  }

  /** Like {@link Service#mayRetry}, by the service's name. */
  public boolean mayRetry(String service) {
    return Native.call(() -> raw.mayRetry(service));
  }

  /**
   * The policy in force for a service, from memory; empty if it has none, or if that is not known
   * yet.
   */
  public Optional<Policy> policy(String service) {
    return Native.call(() -> raw.policy(service)) instanceof Value.Policy policy
        ? Optional.of(new Policy(policy.getRevision(), policy.getJson()))
        : Optional.empty();
  }

  /**
   * Applies the caller lists and limits of a service's policy to an incoming call, from memory.
   * Only the first use of a service waits, for its policy. Close the result when the call ends.
   *
   * @throws PermissionDeniedException if the caller lists reject the call
   * @throws ResourceExhaustedException if a limit rejects it
   */
  public Admission admit(String service, Call call) {
    return new AdmissionRequest(this, service, call).await();
  }

  /** The asynchronous form of {@link #admit}. It is already complete if the policy is known. */
  public CompletableFuture<Admission> admitAsync(String service, Call call) {
    return new AdmissionRequest(this, service, call).future();
  }

  /** The service that this program calls as, {@code namespace/name}. */
  public Optional<String> caller() {
    if (caller == null) {
      caller = raw.caller();
    }
    return Optional.ofNullable(caller);
  }

  /** The zone that this program runs in. */
  public Optional<String> zone() {
    return Optional.ofNullable(raw.zone());
  }

  // Configuration and monitoring

  /**
   * The live configuration in the keys under a prefix. The prefix is a directory: {@code app} means
   * {@code app/}.
   */
  public ConfigRequest config(String prefix) {
    return new ConfigRequest(raw, prefix);
  }

  /** This client's counters and gauges, sorted by name. The names are the same in every SDK. */
  public Map<String, Long> metrics() {
    return Collections.unmodifiableMap(new TreeMap<>(raw.metrics()));
  }

  /** Requests the status of each endpoint. */
  public List<ServerStatus> serverStatus() {
    return serverStatusOp().await();
  }

  /** The asynchronous form of {@link #serverStatus()}. */
  public CompletableFuture<List<ServerStatus>> serverStatusAsync() {
    return serverStatusOp().future();
  }

  Pending<List<ServerStatus>> serverStatusOp() {
    return Pending.of(
        raw::serverStatus,
        value -> ((Value.Servers) value).getServers().stream().map(ServerStatus::from).toList());
  }
}
