/** The client. */

import type {
  Algorithm,
  ConnectionState,
  InstanceDescription,
  KeyValue,
  LeaseInfo,
  Policy,
  PutResult,
  RangeResult,
  ServerStatus,
  ServiceEvent,
  ServiceSummary,
  ServiceView,
  TxnResult,
  WatchBatch,
} from '../native/index.js';
import { admit } from './admission.js';
import type { Admission, AdmitOptions } from './admission.js';
import { Barrier, DoubleBarrier } from './barrier.js';
import { describe } from './call.js';
import { Config } from './config.js';
import type { ConfigOptions } from './config.js';
import { Election } from './election.js';
import { fromNative } from './errors.js';
import { open, opened } from './exit.js';
import { LockGuard } from './guards.js';
import { Lease } from './held.js';
import type { Keeper } from './keeper.js';
import { startLimits } from './limits.js';
import type { Limited } from './limits.js';
import { call, native, run } from './native.js';
import type { Timeout, Ttl, Waiting } from './native.js';
import { Once } from './once.js';
import type { Run } from './once.js';
import { callable, count, known, milliseconds, signalOf } from './options.js';
import type { Duration } from './options.js';
import { Partitions } from './partitions.js';
import type { PartitionsOptions } from './partitions.js';
import { Picks, Service, wishes } from './pick.js';
import type { Pick, PickOptions } from './pick.js';
import { Queue } from './queue.js';
import type { QueueOptions } from './queue.js';
import { register } from './registration.js';
import type { RegisterOptions, Registration } from './registration.js';
import { Schedule } from './schedule.js';
import type { ScheduleOptions } from './schedule.js';
import { awaitable, Stream } from './stream.js';
import { testing } from './testing.js';
import { leaseId, RANGE, transaction, writing } from './txn.js';
import type { Bytes, LeaseLike, PutOptions, RangeOptions, Txn } from './txn.js';
import { withLazyView } from './views.js';

/** The options of a client. */
export interface ClientOptions {
  /** That of services; by default `QUORATE_NAMESPACE` if no servers are given, or else `default`. */
  namespace?: string | undefined;
  /** The directory in which services, policies and configurations survive a restart of this program, or `off`.
   * Default: `QUORATE_CACHE_DIR`, or else `quorate` in the user's cache directory. */
  cacheDir?: string | undefined;
  /** Milliseconds a call may take, failover included; 5,000 by default. */
  requestTimeoutMs?: Duration | undefined;
  /** Milliseconds one attempt to connect may take; 2,000 by default. */
  connectTimeoutMs?: Duration | undefined;
  /** How instances are picked; `p2c` by default. */
  algorithm?: Algorithm | undefined;
  /** Settings of breakers, ejection, slow start and the retry budget, by name, such as
   * `{ panic_threshold: 0.3, slow_start_window_ms: '30s' }`. */
  balancer?: Record<string, number | string> | undefined;
  /** For people who read the servers' logs. */
  clientName?: string | undefined;
  /** What a service falls back on while neither a server nor the cache knows it. */
  staticInstances?: Record<string, InstanceDescription[]> | undefined;
  /** By service, which of its instances the servers are to send, such as `zone=fra-1,subset=20`. */
  selectors?: Record<string, string> | undefined;
  /** Registering returns when most replicas have the instance, not when the first has. */
  majority?: boolean | string | undefined;
  /** PEM file with the CAs that sign the servers' certificates. Any TLS option turns TLS on.
   * Default: `QUORATE_TLS_CA`. */
  tlsCa?: string | undefined;
  /** PEM file with the client's certificate, for mutual TLS.
   * Default: `QUORATE_TLS_CERT`. */
  tlsCert?: string | undefined;
  /** PEM file with the private key of that certificate.
   * Default: `QUORATE_TLS_KEY`. */
  tlsKey?: string | undefined;
  /** The name that the servers' certificates must have, instead of each address's host.
   * Default: `QUORATE_TLS_SERVER_NAME`. */
  tlsServerName?: string | undefined;
  /** One PEM file with a key, its certificate and the CA: the default of those three.
   * Default: `QUORATE_CREDENTIALS`. */
  credentials?: string | undefined;
  /** The user to log in as.
   * Default: `QUORATE_USER`. */
  user?: string | undefined;
  /** The user's password.
   * Default: `QUORATE_PASSWORD`. */
  password?: string | undefined;
  /** A file with the user's password; it is read again for each login.
   * Default: `QUORATE_PASSWORD_FILE`. */
  passwordFile?: string | undefined;
  /** A JWT to send instead of logging in.
   * Default: `QUORATE_TOKEN`. */
  token?: string | undefined;
  /** The servers of a standby cluster, as an array or separated by commas. The client registers in both
   * clusters, discovers from the standby while the primary is unreachable, and uses it for keys and locks
   * once it is promoted. Default: `QUORATE_BACKUP_ENDPOINTS` if no servers are given. */
  backupEndpoints?: string | readonly string[] | undefined;
  /** A `credentials` file for the standby cluster, if it has a CA of its own.
   * Default: `QUORATE_BACKUP_CREDENTIALS`. */
  backupCredentials?: string | undefined;
  /** The service that this program calls as, for routes, caller lists and the call graph: `web` or `shop/web`.
   * Default: `QUORATE_CALLER`, or else the first service that this client registers. */
  caller?: string | undefined;
  /** The zone that this program runs in, for a policy's zone preference.
   * Default: `QUORATE_ZONE`, or else the zone of the first instance that this client registers. */
  zone?: string | undefined;
  /** Picks and `admit` behave as if no service had a policy. `QUORATE_IGNORE_POLICIES` also turns this on. */
  ignorePolicies?: boolean | string | undefined;
  /** `admit` accepts every call while no server is reachable and the disk cache lacks the policy.
   * `QUORATE_ADMIT_WITHOUT_POLICY` also turns this on. */
  admitWithoutPolicy?: boolean | string | undefined;
}

const SECURITY = [
  'tlsCa',
  'tlsCert',
  'tlsKey',
  'tlsServerName',
  'credentials',
  'user',
  'password',
  'passwordFile',
  'token',
  'backupCredentials',
] as const;

const OPTIONS = [
  'namespace',
  'cacheDir',
  'requestTimeoutMs',
  'connectTimeoutMs',
  'algorithm',
  'balancer',
  'clientName',
  'staticInstances',
  'selectors',
  'majority',
  'backupEndpoints',
  'caller',
  'zone',
  'ignorePolicies',
  'admitWithoutPolicy',
  ...SECURITY,
] as const;

/** The mode of a lock. */
export interface LockMode {
  /** A read lock: shared holders exclude only exclusive ones. */
  shared?: boolean | undefined;
}

/** How to read a key. */
export interface GetOptions extends Waiting {
  /** As it was at this revision; 0: now. */
  revision?: number | undefined;
  /** Whatever the asked server has, which may be stale. */
  serializable?: boolean | undefined;
}

/** How to watch keys. */
export interface WatchOptions extends Waiting {
  /** All keys that begin with the key. */
  prefix?: boolean | undefined;
  /** From this revision on; from now on by default. */
  startRevision?: number | undefined;
  /** With the values before. */
  previous?: boolean | undefined;
}

/**
 * A connection to a Quorate cluster. One serves a whole program. It does not keep the process alive,
 * and is closed when the process ends.
 *
 * Whatever waits takes a `signal`, which withdraws it.
 */
export class Client implements AsyncDisposable {
  readonly #core: native.Core;
  readonly #picks: Picks;
  readonly #pick: (service: string) => number;
  readonly #keeper: Keeper = new Set();

  /** Does not connect yet: see `connected`. `servers`: `host:port` of each server of one cluster, in
   * any order, as an array or separated by commas; by default `QUORATE_ENDPOINTS`, or else `127.0.0.1:2379`. */
  constructor(servers: string | readonly string[] = [], options?: ClientOptions) {
    if (servers === null || typeof servers[Symbol.iterator] !== 'function') {
      throw new TypeError("the first argument is the servers, such as 'a:2379,b:2379'; options come second");
    }
    const endpoints = typeof servers === 'string' ? [servers] : [...servers];
    const given = known(options, OPTIONS) as Partial<native.CoreOptions>;
    // The native module's own error would quote the value, which may be a secret.
    const wrong = SECURITY.find((name) => given[name] !== undefined && typeof given[name] !== 'string');
    if (wrong !== undefined) throw new TypeError(`the option ${wrong} must be a string`);
    const backups = options?.backupEndpoints ?? [];
    if (typeof backups[Symbol.iterator] !== 'function') {
      throw new TypeError("the option backupEndpoints must be a string or an array, such as 'a:2379,b:2379'");
    }
    const backupEndpoints = typeof backups === 'string' ? [backups] : [...backups];
    const redirected = testing()?.redirect(endpoints, given.namespace);
    this.#core = call(() => new native.Core({ ...given, endpoints, backupEndpoints, ...redirected }));
    this.#picks = new Picks(this.#core);
    this.#pick = this.#core.pickFunction();
    opened(this);
    if (redirected) testing()?.track(this);
  }

  /** @internal A sandbox does not start while a client that it cannot redirect is open. */
  static get openCount(): number {
    return open.size;
  }

  /** Waits until a server answers. No other call needs it. */
  async connected(options?: Waiting): Promise<void> {
    await run((cancel) => this.#core.connected(cancel), signalOf(options));
  }

  /** Whether a server is reachable, from memory. */
  get connectionState(): ConnectionState {
    return this.#core.connectionState();
  }

  /** Ends everything this client does for the program: instances are deregistered, and iterators end.
   * Afterwards every call fails with `ClosedError`. Withdrawn, it goes on in the background.
   *
   * Every guard signals its loss. One with a function, as of `withLock`, passes on when that ends; any other when it is
   * released, and at the latest after its TTL. */
  async close(options?: Waiting): Promise<void> {
    const { signal } = known(options, ['signal']);
    this.#core.noteExitCode(Number(process.exitCode ?? 0));
    // An aborted signal cancels only the wait.
    if (signal?.aborted) this.#core.close(undefined).catch(() => {});
    await run((cancel) => this.#core.close(cancel), signal);
    open.delete(this);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** What this client has counted so far. */
  metrics(): Record<string, number> {
    return call(() => this.#core.metrics());
  }

  /** Asks every server how it is. */
  async serverStatus(options?: Waiting): Promise<ServerStatus[]> {
    return run((cancel) => this.#core.serverStatus(cancel), signalOf(options));
  }

  // Discovery

  /** Registers an instance at `host:port`, or at a port alone; ready when a server has it. A missing or
   * wildcard host becomes the local address of the connection to the server. */
  async register(service: string, address: string | number, options?: RegisterOptions): Promise<Registration> {
    return register(this.#core, this.#keeper, service, address, options);
  }

  /** The instances of a service, from memory if it is followed already. The first call waits for a
   * server, `timeoutMs`, and at most the request timeout; while none can be reached it answers from
   * disk, or with the static instances: see `freshness`. With `shared`, the instances are frozen and
   * not copied for this call, so its cost does not grow with the service. */
  async discover(service: string, options?: Timeout & { shared?: boolean | undefined }): Promise<ServiceView> {
    const { timeoutMs, signal, shared } = known(options, ['timeoutMs', 'signal', 'shared']);
    return run((cancel) => this.#core.discover(service, Boolean(shared), timeoutMs, cancel), signal);
  }

  /** Follows a service: a snapshot first, then what changes. One who reads slowly skips what
   * happened in between and sees the result. */
  watchService(service: string, options?: Waiting): Stream<ServiceEvent> {
    const { signal } = known(options, ['signal']);
    return new Stream(call(() => this.#core.watchService(service)), signal, withLazyView);
  }

  /** @internal */
  get keeper(): Keeper {
    return this.#keeper;
  }

  /** @internal */
  get core(): native.Core {
    return this.#core;
  }

  /** A handle for those who pick often from one service, which is followed from now on. */
  service(name: string): Service {
    return new Service(name, call(() => this.#core.service(name)), this.#picks);
  }

  /** Chooses an instance for one call, from memory: no network, no waiting. Throws
   * `NoEndpointsError`; also for a service that was not followed before: it is from now on. To wait
   * until it is known, `discover` it first. */
  pick(service: string, options?: PickOptions): Pick {
    try {
      if (options === undefined) return this.#picks.read(this.#pick(service));
      const given = wishes(options);
      const { hash, exclude } = given;
      const described = describe(given);
      if (described) return this.#picks.read(this.#core.pickCall(service, described, hash, exclude));
      return this.#picks.read(this.#core.pick(service, hash, exclude));
    } catch (error) {
      throw fromNative(error);
    }
  }

  /** Whether the service can afford one more retry; takes it out of the budget if so. */
  mayRetry(service: string): boolean {
    return call(() => this.#core.mayRetry(service));
  }

  /** The services of a namespace, by name; of the client's own by default, `*`: of all. */
  async listServices(options?: { namespace?: string | undefined } & Waiting): Promise<ServiceSummary[]> {
    const { namespace, signal } = known(options, ['namespace', 'signal']);
    return run((cancel) => this.#core.listServices(namespace, cancel), signal);
  }

  // Traffic policies

  /** The service that this program calls as, `namespace/name`; `null` while it has no name. */
  get caller(): string | null {
    return this.#core.caller();
  }

  /** The zone that this program runs in; `null` while it has none. */
  get zone(): string | null {
    return this.#core.zone();
  }

  /** The service's policy that is in force in this client, from memory; `null` if it has none, or if it
   * is not known yet. The client receives it from now on. */
  policy(service: string): Policy | null {
    return call(() => this.#core.policy(service));
  }

  /** Checks an incoming call against the caller lists and limits of the service's policy. It decides from
   * memory, and waits only until the policy is first known. Rejects with `PermissionDeniedError`, or with
   * `ResourceExhaustedError`, which has `retryAfterMs`. Release the admission when the call ends. */
  admit(service: string, options?: AdmitOptions): Promise<Admission> {
    return admit(this.#core, service, options);
  }

  // Locks, elections, leases

  /** Waits for a lock, first come, first served, and takes it. */
  async lock(name: string, options?: LockMode & Ttl & Timeout & Limited): Promise<LockGuard> {
    const { shared, ttlMs, timeoutMs, limits, signal } = known(options, ['shared', 'ttlMs', 'timeoutMs', 'signal', 'limits']);
    // `null` also selects the default.
    const lock = { name, shared, ttlMs: ttlMs ?? undefined, timeoutMs: timeoutMs ?? undefined };
    return new LockGuard(await run((cancel) => this.#core.lock(lock, startLimits(limits), cancel), signal), this.#keeper);
  }

  /** Calls `work` under the lock, unlocks when it has ended, and settles like it. A loss aborts `guard.signal`, and
   * this rejects with `LockLostError` even if `work` returns. `timeoutMs` and `signal` apply only to the wait. */
  async withLock<T>(
    name: string,
    work: (guard: LockGuard) => T,
    options?: LockMode & Ttl & Timeout & Limited,
  ): Promise<Awaited<T>> {
    callable('work', work);
    return (await this.lock(name, options)).unlockAfter(work);
  }

  /** Takes the lock if that needs no wait; otherwise rejects with `ConflictError`. */
  async tryLock(name: string, options?: LockMode & Ttl & Limited): Promise<LockGuard> {
    const { shared, ttlMs, limits, signal } = known(options, ['shared', 'ttlMs', 'signal', 'limits']);
    const lock = { name, shared, ttlMs: ttlMs ?? undefined };
    return new LockGuard(await run((cancel) => this.#core.tryLock(lock, startLimits(limits), cancel), signal), this.#keeper);
  }

  /** Waits for one of `limit` permits, in the order of arrival; `timeoutMs: 0` tries once. Rejects with
   * `ConflictError` while the semaphore is in use with another limit. */
  async semaphore(name: string, limit: number | string, options?: Ttl & Timeout & Limited): Promise<LockGuard> {
    const { ttlMs, timeoutMs, limits, signal } = known(options, ['ttlMs', 'timeoutMs', 'signal', 'limits']);
    const permit = { name, limit: count('limit', limit), ttlMs: ttlMs ?? undefined, timeoutMs: timeoutMs ?? undefined };
    const guard = await run((cancel) => this.#core.lock(permit, startLimits(limits), cancel), signal);
    return new LockGuard(guard, this.#keeper, 'a permit of');
  }

  /** An election, in which leadership outlives a program that vanishes by `ttlMs`. */
  election(name: string, options?: { ttlMs?: Duration | undefined } & Limited): Election {
    const { ttlMs, limits } = known(options, ['ttlMs', 'limits']);
    return new Election(this.#core, this.#keeper, name, ttlMs, limits);
  }

  /** Takes a lease of so many milliseconds, and renews it. */
  async lease(ttlMs: Duration, options?: Waiting): Promise<Lease> {
    const lease = await run((cancel) => this.#core.lease(milliseconds('ttlMs', ttlMs), cancel), signalOf(options));
    return new Lease(this.#core, lease, this.#keeper);
  }

  /** What is left of a lease, anybody's; `null` if there is no such lease. */
  async leaseTimeToLive(lease: LeaseLike, options?: Waiting): Promise<LeaseInfo | null> {
    return (await run((cancel) => this.#core.leaseTimeToLive(leaseId(lease), cancel), signalOf(options))) ?? null;
  }

  // Queues, barriers, scheduled jobs, partitions, configuration

  /** A work queue. Keep the handle: it reuses its settings and leases. */
  queue(name: string, options?: QueueOptions): Queue {
    return new Queue(this.#core, this.#keeper, name, options);
  }

  /** The names of the queues that have this prefix, and which the user may read. */
  async queues(options?: { prefix?: string | undefined } & Waiting): Promise<string[]> {
    const { prefix = '', signal } = known(options, ['prefix', 'signal']);
    return run((cancel) => this.#core.queues(prefix, cancel), signal);
  }

  /** A barrier, which blocks its waiters while it is set or held. */
  barrier(name: string): Barrier {
    return new Barrier(this.#core, this.#keeper, name);
  }

  /** A barrier that `participants` programs enter together and leave together, round after round. */
  doubleBarrier(name: string, participants: number | string, options?: Omit<Ttl, 'signal'>): DoubleBarrier {
    const { ttlMs } = known(options, ['ttlMs']);
    return new DoubleBarrier(this.#core, this.#keeper, name, count('count', participants), ttlMs);
  }

  /** A job that runs each of its times on one of all replicas. `when` is a cron expression of five fields, or of six
   * with seconds first; or a period, as milliseconds or text such as `'15m'`. Nothing happens until its `run`. */
  schedule(name: string, when: Duration, options?: ScheduleOptions): Schedule {
    return new Schedule(this.#core, this.#keeper, name, when, options);
  }

  /** A group of partitions, which are divided among its live workers. Nothing happens until its `run`. */
  partitions(name: string, options?: PartitionsOptions): Partitions {
    return new Partitions(this.#core, this.#keeper, name, options);
  }

  /** The run of a job for one scheduled time: a `Date`, or milliseconds since 1970. Every replica must
   * pass the same time, so pass that of the schedule, not `Date.now()`. */
  once(name: string, scheduled: Date | number, options?: Omit<Ttl, 'signal'> & Limited): Once {
    const { ttlMs, limits } = known(options, ['ttlMs', 'limits']);
    return new Once(this.#core, this.#keeper, name, scheduled, ttlMs, limits);
  }

  /** Calls `job` unless the run for that time is done, and resolves to whether it did. Waits while
   * another replica runs it. If `job` throws, the run is released for another replica to take over. */
  async runOnce(
    name: string,
    scheduled: Date | number,
    job: (run: Run) => unknown,
    options?: Ttl & Timeout & Limited,
  ): Promise<boolean> {
    const { ttlMs, limits, ...wait } = known(options, ['ttlMs', 'timeoutMs', 'signal', 'limits']);
    return this.once(name, scheduled, { ttlMs, limits }).run(job, wait);
  }

  /** The keys under `prefix`, kept current in memory and in the disk cache. Values
   * are `Buffer`s, or with `json` frozen JSON values, whose types `Values` can name by key. */
  config(prefix: string, options?: ConfigOptions<Record<string, Buffer>> & { json?: false | undefined }): Promise<Config>;
  config<Values = Record<string, unknown>>(prefix: string, options: ConfigOptions<Values>): Promise<Config<Values>>;
  config<Values>(prefix: string, options?: ConfigOptions<Values>): Promise<Config<Values>> {
    return Config.open(this.#core, prefix, options);
  }

  // Keys

  /** Writes a key. After `UnavailableError` and `TimeoutError` the write may still have taken effect
   * if the message says so. */
  async put(key: Bytes, value: Bytes, options?: PutOptions & Waiting): Promise<PutResult> {
    const { signal, ...put } = known(options, ['lease', 'previous', 'signal']);
    return run((cancel) => this.#core.put(key, value, writing(put), cancel), signal);
  }

  /** Reads a key; `null` if it is not there. */
  async get(key: Bytes, options?: GetOptions): Promise<KeyValue | null> {
    const { revision, serializable, signal } = known(options, ['revision', 'serializable', 'signal']);
    return (await run((cancel) => this.#core.get(key, revision, serializable, cancel), signal)) ?? null;
  }

  /** Reads all keys that begin with `prefix`, or from `start`, included, to `end`, excluded. */
  async range(options: RangeOptions & Waiting): Promise<RangeResult> {
    const { signal, ...range } = known(options, [...RANGE, 'signal']);
    return run((cancel) => this.#core.range(range as native.Range, cancel), signal);
  }

  /** Deletes a key, or all keys that begin with it; gives how many are gone. */
  async delete(key: Bytes, options?: { prefix?: boolean | undefined } & Waiting): Promise<number> {
    const { prefix, signal } = known(options, ['prefix', 'signal']);
    return run((cancel) => this.#core.delete(key, prefix ?? false, cancel), signal);
  }

  /** If all of `when` hold, does `then`, otherwise `otherwise`, as one revision. */
  async txn(txn: Txn, options?: Waiting): Promise<TxnResult> {
    return run((cancel) => this.#core.txn(transaction(txn), cancel), signalOf(options));
  }

  /** Forgets all versions older than `revision`. */
  async compact(revision: number, options?: Waiting): Promise<void> {
    await run((cancel) => this.#core.compact(revision, cancel), signalOf(options));
  }

  /** Every change of a key, or of all keys that begin with it, in order and without gaps, from now
   * or from `startRevision` on. Fails with `OutOfRangeError` if the history it needs was compacted
   * away.
   *
   * Await it before whatever causes the writes: it delivers every write that begins after that. */
  watch(key: Bytes, options?: WatchOptions): Stream<WatchBatch> & PromiseLike<Stream<WatchBatch>> {
    const { prefix, startRevision, previous, signal } = known(options, [
      'prefix',
      'startRevision',
      'previous',
      'signal',
    ]);
    const stream = new Stream<WatchBatch>(call(() => this.#core.watch(key, prefix, startRevision, previous)), signal);
    return awaitable(stream, async () => {
      if (!startRevision) await run((cancel) => this.#core.watchesStarted(cancel), signal);
    });
  }
}
