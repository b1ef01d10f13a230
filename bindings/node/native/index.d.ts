/// <reference types="node" />
/* The native addon, generated from bindings/node/src by `npm run build`. The package's own face is
   in lib/. */

/** How instances are picked. */
export type Algorithm = 'p2c' | 'weighted_random' | 'weighted_round_robin' | 'maglev';
/** Whether an instance wants calls. */
export type InstanceStatus = 'up' | 'starting' | 'draining' | 'down';
/** Where the knowledge of a service comes from. */
export type CacheState = 'live' | 'stale' | 'snapshot' | 'static';
/** Whether a server is reachable. `idle`: none was needed yet, or the first attempt is running. */
export type ConnectionState = 'idle' | 'connected' | 'disconnected' | 'closed';
/** Why an instance went. */
export type RemovalReason =
  | 'deregistered'
  | 'lease_expired'
  | 'session_lost'
  | 'operator'
  | 'moved'
  | 'unselected'
  | 'replaced';
/** What records are sorted by. */
export type SortBy = 'key' | 'version' | 'create_revision' | 'mod_revision' | 'value';
/** How a call to a picked instance went. */
export type Outcome = 'ok' | 'fail' | 'timeout' | 'connect_fail' | 'overloaded' | 'cancelled';
/** How a pick came to be this one. */
export type Why = 'normal' | 'slow_start' | 'excluded_fallback' | 'panic' | 'probe';
/** Why a call left the target that its policy gave it. */
export type Fallback = 'zone' | 'empty_lane' | 'empty_subset' | 'else';
/** How serious a log record is. */
export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error';
/** A request, as a policy can match it. `header` takes a name in lower case. */
export type Described = [
  method: string | undefined,
  path: string | undefined,
  baggage: string | undefined,
  labels: Record<string, string> | undefined,
  header: (name: string) => string | undefined,
];

/** An admitted call. */
export declare class Admission {
  /** Whether caller lists in audit mode would have denied the call. */
  get audited(): boolean
  /** Ends the call; does nothing the second time. */
  release(): void
}

/**
 * Sends each attempt of a request to a different instance. Its picks are numbers, like all others.
 *
 * An object of the engine is costly, so the state waits with the first pick until a request needs a second one.
 */
export declare class Attempts {
  /** An instance that has not failed the request, unless there is no other. */
  pick(): number
  /** An instance that has not failed the request and is not `skipped`. */
  another(skipped: Array<string>): number | null
  /** The instance for the next attempt, if the rules and the retry budget allow one. */
  retry(instance: string, verdict: Verdict, isIdempotent: boolean, hasExpired: boolean): number | null
  /** How long after the first pick the request is late, if it is hedged. */
  hedgeDelayMs(): number | null
  /** The instance for the copy of a late request, if the rules and the budgets allow one. */
  hedge(): number | null
  /** The name of the service. */
  service(): string
}

/** Withdraws one call: hand it to the call, then `cancel()` it. */
export declare class Cancel {
  /** For one call. */
  constructor()
  /** Rejects the call with `cancelled`; does nothing once it is settled. */
  cancel(): void
}

/** The question whether an instance is healthy. */
export declare class Check {
  /** Milliseconds that the answer may take. */
  patienceMs(): number
  /** Answers it. */
  report(healthy?: boolean | undefined | null): void
}

/** A live configuration. */
export declare class Config {
  /** The prefix, with its trailing slash. */
  get prefix(): string
  /** Waits for the next candidate. */
  nextCandidate(background: boolean, cancel?: Cancel | undefined | null): Promise<Candidate>
  /** Puts the candidate in force. */
  accept(): void
  /** Keeps the last accepted snapshot in force. */
  reject(message: string): void
  /** Waits until the accepted snapshot is on disk. */
  saved(cancel?: Cancel | undefined | null): Promise<undefined>
  /** How current the values are. */
  freshness(): ConfigState
  /** Why the newest values are not in force. */
  rejection(): ConfigRejection | null
  /** One item now, and one after each accepted snapshot, coalesced. */
  changes(): Stream
  /** Stops the updates. */
  close(): void
}

/** A client. */
export declare class Core {
  /** Registers an instance. */
  register(service: string, instance: InstanceDescription, cancel?: Cancel | undefined | null): Promise<Registration>
  /** Registers a web server in the background, through outages; `null` if that server stops first. */
  serve(serving: Serving, service: string, instance: InstanceDescription): Promise<Registration | undefined | null>
  /** The instances of a service. */
  discover(service: string, isShared: boolean, timeoutMs?: number | undefined | null, cancel?: Cancel | undefined | null): Promise<ServiceView>
  /** Follows a service. */
  watchService(service: string): Stream
  /** A handle for those who pick often from one service. */
  service(service: string): Service
  /** The picks of this client. */
  picker(): Picker
  /** Chooses an instance for one call, from memory. */
  pick(service: string, hash?: string | Uint8Array | bigint | undefined, exclude?: string[] | undefined): number
  /** A function that is `pick` without options. */
  pickFunction(): (service: string) => number
  /** Chooses an instance for a call that a policy can match. */
  pickCall(service: string, call: CallDescription, hash?: string | Uint8Array | bigint | undefined, exclude?: string[] | undefined): number
  /** Whether the service can afford one more retry. */
  mayRetry(service: string): boolean
  /** The services of a namespace. */
  listServices(namespace?: string | undefined, cancel?: Cancel | undefined | null): Promise<Array<ServiceSummary>>
  /**
   * A function that begins a request, and gives its first pick; `null` if `name` is a URL's host whose service must
   * be searched. `retries` applies if the policy sets no limit.
   */
  beginFunction(): (name: string, traits: number, retries: number | undefined, ...request: Described) => number | null
  /**
   * A function that reads an incoming request and, if it `admits`, applies the policy. It gives only the ticket of
   * a slot, or 0, if the request goes on with its claimed caller and has no header to propagate.
   */
  beginServingFunction(service: string, trustsHeader: boolean): (claimed: string, certificate: Uint8Array | undefined, admits: boolean, ...request: Described) => number | Begun
  /** A function that releases a slot, and does nothing the second time. */
  releaseFunction(): (slot: number) => void
  /** A function that counts a request which the middleware has admitted or rejected. Without a response, `status` is -1. */
  servedFunction(service: string): (status: number, ending: number, latencyMs: number) => void
  /** Takes a lock or a permit, first come, first served. */
  lock(lock: LockDescription, limits?: Limits | undefined | null, cancel?: Cancel | undefined | null): Promise<Guard>
  /** Takes a lock or a permit if that needs no wait. */
  tryLock(lock: LockDescription, limits?: Limits | undefined | null, cancel?: Cancel | undefined | null): Promise<Guard>
  /** Waits to become the leader. */
  campaign(name: string, value: string | Uint8Array, ttlMs?: number | undefined | null, timeoutMs?: number | undefined | null, limits?: Limits | undefined | null, cancel?: Cancel | undefined | null): Promise<Guard>
  /** The turns of `election.run`. */
  leaderRunner(name: string, value: string | Uint8Array, ttlMs?: number | undefined | null, limits?: Limits | undefined | null): Runner
  /** Who leads now. */
  leader(name: string, cancel?: Cancel | undefined | null): Promise<Leader | undefined | null>
  /** The leader there is, then every new leader and every new value. */
  observe(name: string): Stream
  /** Takes a lease, and renews it. */
  lease(ttlMs: number, cancel?: Cancel | undefined | null): Promise<Lease>
  /** What is left of a lease. */
  leaseTimeToLive(id: bigint, cancel?: Cancel | undefined | null): Promise<LeaseInfo | undefined | null>
  /** Writes a key. */
  put(key: string | Uint8Array, value: string | Uint8Array, options: Put, cancel?: Cancel | undefined | null): Promise<PutResult>
  /** Reads a key. */
  get(key: string | Uint8Array, revision?: number | undefined | null, serializable?: boolean | undefined | null, cancel?: Cancel | undefined | null): Promise<KeyValue | undefined | null>
  /** Reads a range. */
  range(range: Range, cancel?: Cancel | undefined | null): Promise<RangeResult>
  /** Deletes a key, or all that begin with it; gives how many are gone. */
  delete(key: string | Uint8Array, prefix: boolean, cancel?: Cancel | undefined | null): Promise<number>
  /** If all comparisons hold, does `then`, otherwise `otherwise`, as one revision. */
  txn(txn: Transaction, cancel?: Cancel | undefined | null): Promise<TxnResult>
  /** Forgets all versions older than a revision. */
  compact(revision: number, cancel?: Cancel | undefined | null): Promise<undefined>
  /** Waits until all watches so far have a start revision. */
  watchesStarted(cancel?: Cancel | undefined | null): Promise<undefined>
  /** Every change of a key, or of all keys that begin with it. */
  watch(key: string | Uint8Array, prefix?: boolean | undefined | null, startRevision?: number | undefined | null, previous?: boolean | undefined | null): Stream
  /** The service that this program calls as, `namespace/name`. */
  caller(): string | null
  /** The zone that this program runs in. */
  zone(): string | null
  /** The policy in force, from memory. */
  policy(service: string): Policy | null
  /** Decides about an incoming call from memory; `null` while the policy is not known. */
  tryAdmit(service: string, call: CallDescription): Admission | Refusal | null
  /** Waits until `tryAdmit` can decide. */
  policyKnown(service: string, cancel?: Cancel | undefined | null): Promise<undefined>
  /** A work queue. */
  queue(name: string, settings: QueueSettings): Queue
  /** The names of the queues with this prefix. */
  queues(prefix: string, cancel?: Cancel | undefined | null): Promise<Array<string>>
  /** A job and its times. */
  schedule(name: string, when: string, settings: ScheduleSettings): Schedule
  /** For the sandbox: lets a replica run a time now, by default the next one, and waits for the end. */
  fireSchedule(name: string, scheduledMs: number | undefined | null, timeoutMs: number): Promise<Fired>
  /** A group of partitions. */
  partitions(name: string, settings: PartitionSettings): Partitions
  /** For the sandbox: pauses a partition, waits for its work to end, and gives its checkpoint. */
  takePartition(group: string, partition: string, timeoutMs: number): Promise<Buffer | undefined | null>
  /** For the sandbox: resumes a partition, with this checkpoint if given, and waits for an owner. */
  givePartition(group: string, partition: string, checkpoint: string | Uint8Array | undefined, timeoutMs: number): Promise<undefined>
  /** Starts to load a configuration; JavaScript accepts or rejects its candidates. */
  config(prefix: string, document: boolean, json: boolean, hasValidator: boolean, timeoutMs?: number | undefined | null): Config
  /** Holds a barrier under a lease. */
  holdBarrier(name: string, ttlMs?: number | undefined | null, cancel?: Cancel | undefined | null): Promise<Guard>
  /** Sets a barrier until it is removed. */
  setBarrier(name: string, cancel?: Cancel | undefined | null): Promise<undefined>
  /** Removes a barrier; gives whether it was set or held. */
  removeBarrier(name: string, cancel?: Cancel | undefined | null): Promise<boolean>
  /** Waits until a barrier is absent. */
  waitBarrier(name: string, timeoutMs?: number | undefined | null, cancel?: Cancel | undefined | null): Promise<undefined>
  /** Enters a double barrier. */
  enterBarrier(name: string, participants: number, ttlMs?: number | undefined | null, timeoutMs?: number | undefined | null, cancel?: Cancel | undefined | null): Promise<Guard>
  /** Acquires the run for a time in Unix milliseconds; gives nothing if that run is done. */
  acquireRun(name: string, scheduledMs: number, ttlMs?: number | undefined | null, timeoutMs?: number | undefined | null, limits?: Limits | undefined | null, cancel?: Cancel | undefined | null): Promise<Guard | undefined | null>
  /** Does not connect yet. */
  constructor(options: CoreOptions)
  /** Waits until a server answers. */
  connected(cancel?: Cancel | undefined | null): Promise<undefined>
  /** Says with which code the program ends. */
  noteExitCode(code: number): void
  /** Ends everything this client does. */
  close(cancel?: Cancel | undefined | null): Promise<undefined>
  /** The state of the connection, from memory. */
  connectionState(): ConnectionState
  /** What this client has counted so far. */
  metrics(): Record<string, number>
  /** Asks every server how it is. */
  serverStatus(cancel?: Cancel | undefined | null): Promise<Array<ServerStatus>>
}

/** A held lock, permit, leadership, barrier, claim, run, partition or participant of a double barrier. */
export declare class Guard {
  /** Whether it is lost. */
  isLost(): boolean
  /** `true` when it is lost; `false` when the time is up or it was given up. */
  waitLost(timeoutMs: number | undefined | null, background: boolean, cancel?: Cancel | undefined | null): Promise<boolean>
  /** Gives it up; does nothing the second time. */
  unlock(cancel?: Cancel | undefined | null): Promise<undefined>
  /** The recipe's name. */
  get name(): string
  /** The key that stands for this holder. */
  get key(): Buffer
  /** The fencing token. */
  get token(): number
  /** Keeps it renewed until it is released, also after a loss. */
  setScoped(): void
  /** Writes a key if this is still held. */
  put(key: string | Uint8Array, value: string | Uint8Array, options: Put, cancel?: Cancel | undefined | null): Promise<PutResult>
  /** Runs a transaction if this is still held. */
  txn(txn: Transaction, cancel?: Cancel | undefined | null): Promise<TxnResult>
  /** Acknowledges a claim, records a run as done, or leaves a double barrier. */
  finish(timeoutMs?: number | undefined | null, cancel?: Cancel | undefined | null): Promise<undefined>
  /** Ends a job, and gives the next turn of its lane. A failure has a summary, and may have the number of an error code. */
  complete(summary?: string | undefined | null, trace?: string | undefined | null, number?: number | undefined | null): Promise<PendingTurn | undefined | null>
  /** Names the error of the work. A released item keeps it; a finished run counts as failed. */
  setError(error: string): void
  /** Sets how long a claim's item waits after its release. */
  setDelay(delayMs: number): void
  /** A claim's release sets its item aside. */
  setRejected(): void
  /** A claim's release does not count the delivery. */
  setPostponed(): void
  /** Changes what others see of the leader. */
  proclaim(value: string | Uint8Array, cancel?: Cancel | undefined | null): Promise<undefined>
  /** Registers an instance for as long as this leadership lasts. */
  register(service: string, instance: InstanceDescription, cancel?: Cancel | undefined | null): Promise<Registration>
}

/** A lease that is renewed. */
export declare class Lease {
  /** Whether it is lost. */
  isLost(): boolean
  /** `true` when it is lost; `false` when the time is up or it was given up. */
  waitLost(timeoutMs: number | undefined | null, background: boolean, cancel?: Cancel | undefined | null): Promise<boolean>
  /** Gives it up; does nothing the second time. */
  revoke(cancel?: Cancel | undefined | null): Promise<undefined>
  /** Its id. */
  get id(): bigint
  /** Milliseconds, as granted. */
  get ttlMs(): number
}

/** A maximum hold time and health checks, for one call. */
export declare class Limits {
  /** Creates limits without health checks. */
  constructor(maxHoldMs?: number | undefined | null)
  /** The health checks to run. */
  checks(intervalMs: number): Stream
}

/** A group of partitions. */
export declare class Partitions {
  /** Records the instance that later runs register. */
  register(service: string, instance: InstanceDescription): void
  /** The loop of one call of `run`. */
  runner(limits?: Limits | undefined | null): Runner
  /** Stops all runs, also later ones. */
  stop(): void
  /** Adds named partitions. */
  add(names: string[], cancel?: Cancel | undefined | null): Promise<undefined>
  /** Removes named partitions with their checkpoints. */
  remove(names: string[], cancel?: Cancel | undefined | null): Promise<undefined>
  /** The name of a key's partition. */
  partitionOf(key: string | Uint8Array): string
  /** The index of a hash's partition; nothing in a group without a count. */
  indexOfHash(hash: bigint | number): number | null
}

/** The turn of a job that has yet to start. */
export declare class PendingTurn {
  /** Gives nothing if the job must not start any more. */
  deliver(): Turn | null
}

/** The picks of one client: they are reported, and their instances read, here. */
export declare class Picker {
  /** The instance at this place. */
  instance(place: number): Instance | null
  /**
   * A function that says where JavaScript keeps the routing of the latest pick. A negative result is
   * the complement of a place that it has to fill from `routing` first.
   */
  routingPlaceFunction(): () => number
  /** Whether to make a retry with this pick; takes it out of the service's budget if so. */
  mayRetry(ticket: number): boolean
  /** The routing of the latest pick. */
  routing(): Routing | null
  /** A function that takes the attempts of a request from its first pick; `null` once that is reported. */
  attemptsFunction(): (ticket: number, ...request: Described) => Attempts | null
  /** A function that reports an adapter's attempt or a refusal, and does nothing the second time. */
  finishFunction(): (ticket: number, outcome: number, status?: number, latencyMs?: number, retryAfterMs?: number, isMarked?: boolean, traceparent?: string) => void
  /**
   * A function that says how a call went, and does nothing the second time. Without `latencyMs`, the
   * time since the pick counts.
   */
  reportFunction(): (ticket: number, outcome: number, latencyMs?: number, retryAfterMs?: number) => void
}

/** A work queue. */
export declare class Queue {
  /** Adds items; gives their ids, or `null` where an idempotency key was used before. */
  putAll(items: Array<ItemDescription>, traceparent: string, cancel?: Cancel | undefined | null): Promise<Array<string | undefined | null>>
  /** Waits for the next item and claims it. */
  claim(timeoutMs?: number | undefined | null, limits?: Limits | undefined | null, cancel?: Cancel | undefined | null): Promise<Turn>
  /** The loop of one call of `run`. */
  runner(settings: RunSettings, limits?: Limits | undefined | null): Runner
  /** Opens a conditional queue. */
  release(cancel?: Cancel | undefined | null): Promise<undefined>
  /** Counts the items and the waiting consumers. */
  status(cancel?: Cancel | undefined | null): Promise<QueueStatus>
  /** The first items in a state. */
  items(state: string, limit: number, cancel?: Cancel | undefined | null): Promise<Array<QueueItem>>
  /** Makes an item ready now; gives whether the queue has it. */
  retry(id: string, cancel?: Cancel | undefined | null): Promise<boolean>
  /** Deletes an item; gives whether the queue had it. */
  remove(id: string, cancel?: Cancel | undefined | null): Promise<boolean>
  /** Stops the deliveries. */
  pause(cancel?: Cancel | undefined | null): Promise<undefined>
  /** Ends a pause. */
  resume(cancel?: Cancel | undefined | null): Promise<undefined>
  /** Returns the dead letters to the queue; gives how many. */
  requeueDeadLetters(cancel?: Cancel | undefined | null): Promise<number>
  /** Deletes every item that is not claimed; gives how many. */
  purge(cancel?: Cancel | undefined | null): Promise<number>
  /** Forgets the stored settings, and that the queue was opened. */
  reset(cancel?: Cancel | undefined | null): Promise<undefined>
}

/** A registered instance. */
export declare class Registration {
  /** Whether it is lost. */
  isLost(): boolean
  /** `true` when it is lost; `false` when the time is up or it was given up. */
  waitLost(timeoutMs: number | undefined | null, background: boolean, cancel?: Cancel | undefined | null): Promise<boolean>
  /** Gives it up; does nothing the second time. */
  deregister(cancel?: Cancel | undefined | null): Promise<undefined>
  /** The instance's id. */
  get id(): string
  /** The service's namespace. */
  get namespace(): string
  /** The service's name. */
  get service(): string
  /** Where it is called. */
  get address(): string
  /** Why consumers may be unable to call the address, and the fix. */
  get warning(): string | null
  /** The record's revision; 0 once it was deregistered. */
  revision(): number
  /** Why somebody else removed it, if so. */
  evicted(): RemovalReason | null
  /** The questions whether it is healthy. */
  checks(intervalMs: number): Stream
  /** Changes what is given. */
  update(change: InstanceChange, cancel?: Cancel | undefined | null): Promise<undefined>
}

/** The turns of one call of `run`. */
export declare class Runner {
  /** Starts no more turns. */
  stop(): void
  /** Waits for the first turn of a new lane; gives nothing once the loop has ended. */
  next(): Promise<PendingTurn | undefined | null>
}

/** A job and its times. */
export declare class Schedule {
  /** The loop of one call of `run`. */
  runner(limits?: Limits | undefined | null): Runner
}

/** A followed service: picks without looking it up by name. */
export declare class Service {
  /** The view of this moment, from memory; `null` while nothing is known. */
  view(): ServiceView | null
  /** Chooses an instance for one call, from memory. */
  pick(hash?: string | Uint8Array | bigint | undefined, exclude?: string[] | undefined): number
  /** A function that is `pick` without options. */
  pickFunction(): () => number
  /** Chooses an instance for a call that a policy can match. */
  pickCall(call: CallDescription, hash?: string | Uint8Array | bigint | undefined, exclude?: string[] | undefined): number
  /** Whether the service can afford one more retry; takes it out of the budget if so. */
  mayRetry(): boolean
  /** Searches for the service that this name means as a URL host. */
  findHost(cancel?: Cancel | undefined | null): Promise<string>
}

/** A web server's registration and drain state. `Core.serve` registers the server. */
export declare class Serving {
  /** A worker shares its port with other processes. */
  constructor(isWorker: boolean)
  /** Deregisters without draining. */
  leave(): Promise<undefined>
  /** One step of the drain, given the time since the last call; `true` when the port may close. */
  drain(idleMs: number): Promise<boolean>
}

/** A stream that ends when it is closed or its client is. */
export declare class Stream {
  /** The next item; `null` at the end. An item whose reader was cancelled is not lost. */
  next(background: boolean, cancel?: Cancel | undefined | null): Promise<unknown>
  /** Ends it; who waits for its next item is told that there is none. */
  close(): void
}

/** The checkpoint and the handover of a partition that is owned. */
export declare class Tenure {
  /** The partition's index, in a group with a count. */
  get index(): number | null
  /** The checkpoint as it was received, or last saved. */
  checkpoint(): Buffer | null
  /** Writes the checkpoint if the partition is still owned. */
  save(value: string | Uint8Array, cancel?: Cancel | undefined | null): Promise<undefined>
  /** Whether the function must return. */
  isStopping(): boolean
  /** `true` when the function must return; `false` when the time is up. */
  waitStopping(timeoutMs?: number | undefined | null, cancel?: Cancel | undefined | null): Promise<boolean>
}

/** An address without the padding or the URL's parts that `register` also accepts. */
export declare function bareAddress(text: string): string

/** The beginning of a served request. Each field costs a call into the engine, so usual values are left out. */
export interface Begun {
  /** The caller, if it is not the claimed one. Empty if it is unnamed. */
  caller?: string
  /** The headers for the calls that the request causes. */
  propagated?: Record<string, string>
  /** The policy is not known yet, so the request has to begin again. */
  isEarly?: boolean
  /** The ticket of a slot in a concurrency limit. */
  slot?: number
  /** Why the request is not admitted. */
  refusal?: Refusal
}

/** The parts of a call that a policy can match. */
export interface CallDescription {
  /** The HTTP method. */
  method?: string
  /** The request's path. */
  path?: string
  /** The call's labels. */
  labels?: Record<string, string>
  /** The `baggage` header, for a pick. */
  baggage?: string
  /** The calling service, for an admission. */
  caller?: string
  /** Whether a verified certificate names that service. */
  verified?: boolean
  /** The request's headers. */
  headers?: Record<string, string>
}

/** A snapshot that waits to be accepted or rejected. */
export interface Candidate {
  /** The store's revision. */
  revision: number
  /** All keys, in order. */
  keys: Array<string>
  /** The value of each key; `null` if the accepted snapshot has the same. */
  values: Array<Buffer | undefined | null>
}

/**
 * Has each termination signal that nothing handles close all clients before it ends the process.
 * A later listener takes the signal over.
 */
export declare function closeAtFatalSignals(isMainThread: boolean): void

/** One of the stable codes. */
export interface CodeInfo {
  /** The stable name. */
  code: string
  /** The stable number. */
  number: number
  /** Whether the same call may succeed later. */
  retryable: boolean
  /** What the caller can do next. */
  nextStep: string
}

/** A condition on one key, or on every key of a prefix. */
export interface Comparison {
  /** Whether it is there, or what of it is compared. */
  target: 'exists' | 'missing' | 'value' | 'version' | 'create_revision' | 'mod_revision' | 'lease'
  /** The key. */
  key: string | Uint8Array
  /** How it is compared. */
  symbol?: '==' | '!=' | '>' | '<'
  /** With what, if it is the value. */
  value?: string | Uint8Array
  /** With what, if it is a revision or version. */
  number?: number
  /** With what, if it is the lease. */
  lease?: bigint
  /** For every key that begins with `key`. */
  prefix?: boolean
}

/** Why the servers cannot be watched. */
export interface ConfigFailure {
  /** The stable name of the error's code. */
  code: string
  /** The error's message. */
  message: string
}

/** Why the newest values of a configuration are not in force. */
export interface ConfigRejection {
  /** The revision of the rejected values. */
  revision: number
  /** The key whose value is not JSON, if that is the reason. */
  key: string | null
  /** The reason, such as the message of the validator's error. */
  message: string
}

/** How current the values are. */
export interface ConfigState {
  /** The source of the values. */
  state: 'live' | 'stale' | 'snapshot'
  /** Milliseconds since the values were last confirmed as current. */
  ageMs: number
  /** Why the servers cannot be watched now. */
  error: ConfigFailure | null
}

/** What a client is told; what is left out has the core's default. */
export interface CoreOptions {
  /** `host:port` of each server of one cluster, in any order. */
  endpoints: Array<string>
  /** That of services. */
  namespace?: string
  /** Where discovered services survive a restart of this program. */
  cacheDir?: string
  /** Milliseconds a call may take, failover included. */
  requestTimeoutMs?: number
  /** Milliseconds one attempt to connect may take. */
  connectTimeoutMs?: number
  /** How instances are picked. */
  algorithm?: Algorithm
  /** Settings of breakers, ejection, slow start and the retry budget, by name. */
  balancer?: Record<string, number | string>
  /** For people who read the servers' logs. */
  clientName?: string
  /** What a service falls back on while neither a server nor the cache knows it. */
  staticInstances?: Record<string, Array<InstanceDescription>>
  /** By service, which of its instances the servers are to send, such as `zone=fra-1,subset=20`. */
  selectors?: Record<string, string>
  /** Registering returns when most replicas have the instance, not when the first has. */
  majority?: boolean
  /** PEM file with the CAs that sign the servers' certificates. Any TLS option turns TLS on. */
  tlsCa?: string
  /** PEM file with the client's certificate, for mutual TLS. */
  tlsCert?: string
  /** PEM file with the private key of that certificate. */
  tlsKey?: string
  /** The name that the servers' certificates must have, instead of each address's host. */
  tlsServerName?: string
  /** One PEM file with a key, its certificate and the CA: the default of those three. */
  credentials?: string
  /** The user to log in as. */
  user?: string
  /** The user's password. */
  password?: string
  /** A file with the user's password; it is read again for each login. */
  passwordFile?: string
  /** A JWT to send instead of logging in. */
  token?: string
  /** The servers of a standby cluster. */
  backupEndpoints?: Array<string>
  /** A credentials file for the standby cluster, if it has a CA of its own. */
  backupCredentials?: string
  /** The service that this program calls as. */
  caller?: string
  /** The zone that this program runs in. */
  zone?: string
  /** Picks and admission behave as if no service had a policy. */
  ignorePolicies?: boolean
  /** Admission accepts every call while the policy cannot be known. */
  admitWithoutPolicy?: boolean
}

/** Deletes a key. */
export interface DeleteOperation {
  /** The key. */
  key: string | Uint8Array
  /** All keys that begin with it. */
  prefix: boolean
}

/** All codes. */
export declare function errorCodes(): Array<CodeInfo>

/** The end of a run that a sandbox has asked for. */
export interface Fired {
  /** The scheduled time in Unix milliseconds. */
  scheduledMs: number
  /** `succeeded`, `failed` or `interrupted`. */
  outcome?: string
  /** The error of a failed job. */
  error?: string
}

/** How much to trust a view. */
export interface Freshness {
  /**
   * `live`: as the server has it. `stale`: no server answers. `snapshot`: from disk. `static`:
   * from the program's own configuration.
   */
  state: CacheState
  /** The epoch in which the revision counts; 0 if no server vouches for this content. */
  epoch: number
  /** The service's revision. */
  revision: number
  /** Milliseconds since a server last confirmed it. */
  ageMs: number
  /** False while the server has started too recently to know everybody. */
  complete: boolean
}

/** Judges a gRPC status and its trailer `grpc-retry-pushback-ms`. */
export declare function grpcOutcome(code: number, message: string, pushback?: string | undefined | null): GrpcOutcome

/** What a gRPC status says of the instance that gave it. */
export interface GrpcOutcome {
  /** The outcome, as for HTTP. */
  report: HttpOutcome
  /** Whether the server forbids a retry. */
  forbidsRetry: boolean
}

/**
 * What an HTTP status and `Retry-After` say of an instance: the same for the adapters of all
 * languages.
 */
export declare function httpOutcome(status: number, retryAfter?: string | undefined | null): HttpOutcome

/** What an HTTP status says of the instance that gave it. */
export interface HttpOutcome {
  /** To be reported. */
  outcome: Outcome
  /** Milliseconds it asks to be left alone. */
  retryAfterMs?: number
}

/** One address that serves a service. */
export interface Instance {
  /** Unique within its service. */
  id: string
  /** `host:port` */
  address: string
  /** Relative share of the calls, 0 to 65535. */
  weight: number
  /** Where it runs. */
  zone: string
  /** The program's version. */
  version: string
  /** Labels. */
  metadata: Record<string, string>
  /** Whether it wants calls. */
  status: InstanceStatus
  /** Milliseconds it stays without a sign of life. */
  ttlMs: number
  /** Grows with every change of the record; set by the server. */
  revision: number
}

/** What changes of a registered instance. */
export interface InstanceChange {
  /** Whether it wants calls. */
  status?: InstanceStatus
  /** Its share of the calls, 0 to 65535. */
  weight?: number
  /** Replaces all labels. */
  metadata?: Record<string, string>
}

/** An instance, as a program describes it. */
export interface InstanceDescription {
  /** `host:port` */
  address: string
  /** Unique in the service; the address by default. */
  id?: string
  /** Share of calls relative to others, 0 to 65535; 100 by default. */
  weight?: number
  /** Where it runs. */
  zone?: string
  /** The program's version. */
  version?: string
  /** Labels. */
  metadata?: Record<string, string>
  /** Whether it wants calls; `up` by default. */
  status?: InstanceStatus
  /** Milliseconds it stays when the program vanishes, 1,000 to 3,600,000; 10,000 by default. */
  ttlMs?: number
}

/** Whether a request with this HTTP method may run twice. */
export declare function isIdempotent(method: string): boolean

/** An item to put. */
export interface ItemDescription {
  /** The item's value. */
  value: string | Uint8Array
  /** Lower numbers are claimed first. */
  priority?: number
  /** The item's name. */
  name?: string
  /** A later put with the same key adds nothing. */
  idempotencyKey?: string
  /** The item is delivered only after this time. */
  delayMs?: number
}

/** Whether a response carries a server's error. */
export declare function jsonRpcFailed(body: Uint8Array): boolean

/** The labels of a request: its method, if the body is JSON-RPC. */
export declare function jsonRpcLabels(body: Uint8Array): Record<string, string>

/** A change of one key. */
export interface KeyEvent {
  /** What happened. */
  kind: 'put' | 'delete'
  /** After a delete: only key and modRevision. */
  kv: KeyValue
  /** The value before, if it was asked for and there was one. */
  previous: KeyValue | null
}

/** One version of one key. */
export interface KeyValue {
  /** The key. */
  key: Buffer
  /** The value. */
  value: Buffer
  /** The revision at which it was created. */
  createRevision: number
  /** The revision of its last change. */
  modRevision: number
  /** How many changes since the creation. */
  version: number
  /** The lease it goes with; `0n`: none. */
  lease: bigint
}

/** The lane in a `baggage` header. */
export declare function laneOf(header: string): string | null

/** Who leads an election. */
export interface Leader {
  /** What the leader says of itself. */
  value: Buffer
  /** The key that stands for the leader. */
  key: Buffer
  /** The fencing token. */
  token: number
}

/** What is left of a lease, and the keys on it. */
export interface LeaseInfo {
  /** Its id. */
  id: bigint
  /** Milliseconds it was granted. */
  grantedMs: number
  /** Milliseconds that are left, in whole seconds. */
  remainingMs: number
  /** The keys that go with it. */
  keys: Array<Buffer>
}

/** Which lock to take, and how. */
export interface LockDescription {
  /** The name of the lock or semaphore. */
  name: string
  /** The number of permits of a semaphore; a lock has none. */
  limit?: number
  /** Whether other shared holders are admitted. */
  shared?: boolean
  /** The time to live of the holder's lease. */
  ttlMs?: number
  /** The longest wait. */
  timeoutMs?: number
}

/** One record. */
export interface LogRecord {
  /** Milliseconds since 1970. */
  time: number
  /** How serious it is. */
  level: LogLevel
  /** The module that wrote it. */
  target: string
  /** What happened, and behind it fields as `name=value`. */
  message: string
}

/** The largest response body that an adapter inspects. */
export declare const MAX_INSPECTED_BYTES: number

/** The members of two `baggage` headers; those of `own` win. */
export declare function mergeBaggage(own: string, inherited: string): string

/** One operation of a transaction: exactly one of its fields. */
export interface Operation {
  /** Writes a key. */
  put?: PutOperation
  /** Reads a key. */
  get?: string | Uint8Array
  /** Reads a range. */
  range?: Range
  /** Deletes a key, or all that begin with it. */
  delete?: DeleteOperation
  /** A transaction within the transaction. */
  txn?: Transaction
}

/** Parses the text of the option `name` as a boolean. */
export declare function parseBoolean(name: string, text: string): boolean

/** Parses the text of the option `name` as a whole number. */
export declare function parseCount(name: string, text: string): number

/** Parses a duration such as `1m30s` into milliseconds. `name` is the option's, for the error. */
export declare function parseMilliseconds(name: string, text: string): number

/** The options of a group of partitions. */
export interface PartitionSettings {
  /** The number of partitions; without it, they are names. */
  count?: number
  /** The time to live of the worker's lease. */
  ttlMs?: number
  /** The worker's share relative to the others. */
  weight?: number
  /** The worker's stable name. */
  worker?: string
  /** How long its partitions wait for the return of a worker with a stable name. */
  graceMs?: number
  /** The time from a handover's request until the guard is lost. */
  handoverTimeoutMs?: number
}

/** The names behind the numbers. */
export declare function pickNames(): PickNames

/**
 * What JavaScript needs to read a pick's number: `ticket · 2^21 + instance · 2^7 + routed · 2^6 +
 * fresh · 2^5 + why · 2^2 + state`. `fresh` is 1 if the instances before this one are forgotten, and
 * `routed` if the service has a policy.
 */
export interface PickNames {
  /** By number. */
  states: CacheState[]
  /** By number. */
  whys: Why[]
  /** By number. */
  outcomes: Outcome[]
}

/** The policy of a service that is in force in a client. */
export interface Policy {
  /** The policy's revision, which rises with every change. */
  revision: number
  /** The document, merged with the namespace's defaults, as JSON text. */
  json: string
}

/** How to write a key. */
export interface Put {
  /** The lease with which the key goes; none by default. */
  lease?: bigint
  /** Also answer what the key was before. */
  previous?: boolean
}

/** Writes a key. */
export interface PutOperation {
  /** The key. */
  key: string | Uint8Array
  /** The value. */
  value: string | Uint8Array
  /** How. */
  options: Put
}

/** What a write did. */
export interface PutResult {
  /** The store's revision right after it. */
  revision: number
  /** The value before, if it was asked for and there was one. */
  previous: KeyValue | null
}

/** An item of a work queue. */
export interface QueueItem {
  /** Unique in its queue. */
  id: string
  /** The item's value. */
  value: Buffer
  /** The name that it was put with. */
  name: string | null
  /** The item's priority; lower numbers come first. */
  priority: number
  /** How many times it has been claimed. */
  deliveries: number
  /** Why its last delivery has failed, if its consumer has said so or died. */
  lastError: string | null
  /** The W3C header of the trace in which it was put. */
  traceparent: string | null
  /** The time since its put, if that is known. */
  ageMs: number | null
  /** The time until its delay ends. */
  dueInMs: number | null
  /** In a list of claimed items: the host and process id of its consumer. */
  holder: string | null
}

/** The settings of a queue; one that is left out follows the stored one. */
export interface QueueSettings {
  /** The time to live of this handle's claims. */
  ttlMs?: number
  /** An item is set aside after so many deliveries. */
  maxDeliveries?: number
  /** The queue opens when it has this many items. */
  opensAtSize?: number
  /** The queue opens when it has an item of this name. */
  opensOnItem?: string
  /** The queue opens when a controller releases it. */
  opensOnRelease?: boolean
}

/** The counts of a work queue. */
export interface QueueStatus {
  /** Items that wait for a consumer. */
  ready: number
  /** Items that wait for the end of their delay. */
  delayed: number
  /** Items that a consumer holds. */
  claimed: number
  /** Items that were set aside. */
  dead: number
  /** Consumers that wait for an item. */
  waiting: number
  /** False until a conditional queue has opened. */
  open: boolean
  /** Whether it is paused. */
  paused: boolean
}

/** Which keys to read, and how. */
export interface Range {
  /** All keys that begin with it. */
  prefix?: string | Uint8Array
  /** The first key. */
  start?: string | Uint8Array
  /** The first key that is left out. */
  end?: string | Uint8Array
  /** At most so many records; 0, the default: all of them. */
  limit?: number
  /** As it was at this revision; 0, the default: now. */
  revision?: number
  /** What to sort by; the key by default. */
  sort?: SortBy
  /** Greatest first. */
  descending?: boolean
  /** Without values. */
  keysOnly?: boolean
  /** Only how many there are. */
  countOnly?: boolean
  /** Whatever the asked server has, which may be stale. */
  serializable?: boolean
  /** Only records created at this revision or before; 0, the default: all. */
  maxCreateRevision?: number
}

/** The records read. */
export interface RangeResult {
  /** The records, in the order asked for. */
  kvs: Array<KeyValue>
  /** How many there are in the range, whatever the limit. */
  count: number
  /** Whether the limit left some out. */
  more: boolean
  /** The store's revision at the read. */
  revision: number
}

/** Why a call was not admitted. It is returned, because a thrown error carries no retry-after. */
export interface Refusal {
  /** The error code. */
  code: string
  /** The error message. */
  message: string
  /** Milliseconds until a limit admits another call. */
  retryAfterMs?: number
  /** The value for the header `quorate-refused`. */
  refused?: string
}

/** The value of `quorate-refused` for an HTTP status or gRPC code, if it is that of a rejection. */
export declare function refusalMark(status: number): string | null

/** The response for an admission's error. */
export declare function rejection(error: Refusal, isGrpc: boolean): Rejection

/** The response to a request that was not admitted. */
export interface Rejection {
  /** The HTTP status or gRPC code. */
  status: number
  /** The HTTP headers or gRPC trailers. */
  headers: Record<string, string>
  /** The HTTP body or gRPC message. */
  body: string
}

/** An instance that went. */
export interface Removed {
  /** As it was last seen. */
  instance: Instance
  /** Why it went; `null` if no server said. */
  reason: RemovalReason | null
}

/** Hands records to nobody any more, if they went here. */
export declare function removeLogger(): void

/** Whether other processes can listen on this socket's port, through `SO_REUSEPORT`. */
export declare function reusesPort(descriptor: number): boolean

/** The route, timeouts and retries that a policy has chosen for a pick. */
export interface Routing {
  /** The route that matched. */
  route: string | null
  /** The subset that takes the call. */
  subset: string | null
  /** The lane that takes the call. */
  lane: string | null
  /** Why the call left its target. */
  fallback: Fallback | null
  /** The time limit of all attempts together. */
  timeoutMs: number | null
  /** The time limit of one attempt. */
  tryTimeoutMs: number | null
  /** The maximum number of attempts, the first included. */
  attempts: number | null
  /** The outcomes that are retried. */
  retryOn: readonly Outcome[] | null
  /** Whether late calls are hedged. */
  hedge: boolean | null
}

/** The options of a queue's `run`. */
export interface RunSettings {
  /** How many items are worked on at once. */
  concurrency?: number
  /** The delay of an item after its first failure. */
  retryDelayMs?: number
  /** The limit of that delay's doubling. */
  maxRetryDelayMs?: number
}

/** The options of a schedule. */
export interface ScheduleSettings {
  /** The IANA name of the time zone. */
  zone?: string
  /** How late a missed time still runs. */
  graceMs?: number
  /** Whether a run may start while earlier ones go on. */
  overlap?: boolean
  /** The time to live of a run. */
  ttlMs?: number
}

/** A server, as it sees itself. */
export interface ServerInfo {
  /** The program's version. */
  version: string
  /** Its id in the cluster. */
  memberId: bigint
  /** The cluster's id. */
  clusterId: bigint
  /** The leader it knows; `0n`: none. */
  leader: bigint
  /** The consensus term. */
  term: number
  /** The store's revision. */
  revision: number
  /** Bytes. */
  dbSize: number
  /** What is wrong, in its own words. */
  errors: Array<string>
}

/** What a server answered, or why it did not. */
export interface ServerStatus {
  /** The address, as the client was given it. */
  address: string
  /** What it answered; `null` if it could not be asked. */
  info: ServerInfo | null
  /** Why it could not be asked; `null` if it could. */
  error: string | null
  /** Whether it is one of the backup endpoints. */
  backup: boolean
  /** Whether the client uses its cluster for keys, leases and locks. */
  active: boolean
}

/**
 * A change of a service. `snapshot` comes first and `resync` after a gap: there `added` holds
 * everything. `state` tells that only the freshness changed.
 */
export interface ServiceEvent {
  /** What happened. */
  kind: 'snapshot' | 'changed' | 'resync' | 'state'
  /** The view after it. */
  view: ServiceView
  /** New instances. */
  added: Array<Instance>
  /** Changed instances, as they are now. */
  updated: Array<Instance>
  /** Instances that went. */
  removed: Array<Removed>
}

/** A service, as a list of services shows it. */
export interface ServiceSummary {
  /** The service's namespace. */
  namespace: string
  /** The service's name. */
  service: string
  /** Its instances. */
  instances: number
  /** Of these, those that are up. */
  up: number
  /** How many clients follow it. */
  subscribers: number
  /** The instances that an operator's override hides from consumers. */
  outOfService: number
}

/** The instances of a service, as this client knows them. */
export interface ServiceView {
  /** The service's namespace. */
  namespace: string
  /** The service's name. */
  service: string
  /** All of them, by id, also those that are not up. */
  instances: Array<Instance>
  /** How much to trust it. */
  freshness: Freshness
}

/** Sets the function that creates an empty list of instances. */
export declare function setInstanceLists(create: () => (changes: [number, number, Instance[]][], access: number) => unknown): void

/** Hands records of this level and above to a function from now on, in batches; it must not throw. */
export declare function setLogger(logger: (records: LogRecord[]) => void, level: LogLevel): void

/**
 * Closes all clients within a second, for the `exit` event. Later listeners and worker threads may still work, so
 * guards are released only in `exit(3)`, or when their environment ends.
 */
export declare function shutDown(code: unknown): void

/** How long a signal waits for requests in flight by default. */
export declare const SHUTDOWN_TIMEOUT_MS: number

/** If all comparisons hold, do `then`, otherwise `otherwise`. */
export interface Transaction {
  /** All of these must hold. */
  when: Array<Comparison>
  /** What to do if they do. */
  then: Array<Operation>
  /** What to do if one does not. */
  otherwise: Array<Operation>
}

/** A guard with its subject. */
export interface Turn {
  /** The guard of the claim, run, partition or leadership. */
  guard: Guard
  /** The item, in a queue. */
  item?: QueueItem
  /** The time in Unix milliseconds, in a schedule. */
  scheduledMs?: number
  /** The checkpoint and the handover, in a group of partitions. */
  tenure?: Tenure
}

/** What a transaction did. */
export interface TxnResult {
  /** Whether all comparisons held. */
  succeeded: boolean
  /** The store's revision right after it. */
  revision: number
  /** One for each operation done; of a deletion the number of keys that are gone. */
  results: Array<PutResult | RangeResult | number | TxnResult>
}

/** How an attempt ended. */
export interface Verdict {
  /** The outcome to report. */
  outcome: Outcome
  /** Milliseconds for which an overloaded instance wants no calls. */
  retryAfterMs?: number
  /** The response's HTTP status or gRPC code. */
  status?: number
  /** Whether the response has the header or trailer `quorate-refused`. */
  isMarked?: boolean
}

/** All changes of one or more revisions. */
export interface WatchBatch {
  /** The newest revision in it. */
  revision: number
  /** The changes, in order. */
  events: Array<KeyEvent>
}

/** A `baggage` header with this lane, or without a lane. */
export declare function withLane(header: string, lane?: string | null): string
