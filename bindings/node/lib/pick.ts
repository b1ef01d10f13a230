/** Choosing an instance for one call. */

import type { CacheState, Fallback, Instance, Outcome, ServiceView, Why } from '../native/index.js';
import { describe } from './call.js';
import type { CallOptions } from './call.js';
import { causes, fromNative, InvalidArgumentError, isError } from './errors.js';
import { call, native, run } from './native.js';
import { known } from './options.js';

/** What one call wants of its instance. */
export interface PickOptions extends CallOptions {
  /** What must stick to one instance, under every algorithm: text or bytes to be hashed, or a hash. */
  hash?: string | Uint8Array | bigint | number | undefined;
  /** Ids of instances this call was at already. */
  exclude?: readonly string[] | undefined;
  /** The call's W3C `baggage` header, whose member `lane` chooses a lane. */
  baggage?: string | undefined;
}

/** How a call went, beside its outcome. */
export interface ReportOptions {
  /** Milliseconds the call took; without it, the time since the pick. */
  latencyMs?: number | undefined;
  /** Milliseconds an overloaded instance asks to be left alone. */
  retryAfterMs?: number | undefined;
}

const { states, whys, outcomes } = native.pickNames();
const FRESH = 1 << 5;
const ROUTED = 1 << 6;

/** The ways to report a pick. */
interface Reporter {
  picker: native.Picker;
  report: ReturnType<native.Picker['reportFunction']>;
  finish: ReturnType<native.Picker['finishFunction']>;
  attempts: ReturnType<native.Picker['attemptsFunction']>;
}

/** The routing of a service without a policy. */
export const UNROUTED: native.Routing = {
  route: null,
  subset: null,
  lane: null,
  fallback: null,
  timeoutMs: null,
  tryTimeoutMs: null,
  attempts: null,
  retryOn: null,
  hedge: null,
};

/** An instance chosen for one call: say how the call went with `report`, or let `run` do so. */
export class Pick implements Disposable {
  readonly #reporter: Reporter;
  readonly #ticket: number;
  readonly #routing: native.Routing;
  /** Everything known of the instance; shared by its picks, and frozen. */
  readonly instance: Readonly<Instance>;
  /** Where the knowledge comes from. */
  readonly state: CacheState;
  /** How it came to be this one. */
  readonly why: Why;

  /** @internal */
  constructor(reporter: Reporter, ticket: number, instance: Instance, state: CacheState, why: Why, routing: native.Routing) {
    this.#reporter = reporter;
    this.#ticket = ticket;
    this.#routing = routing;
    this.instance = instance;
    this.state = state;
    this.why = why;
  }

  /** Where to call: `host:port`. */
  get address(): string {
    return this.instance.address;
  }

  /** The instance's id. */
  get id(): string {
    return this.instance.id;
  }

  /** The policy's route that matched. Like the properties below, it is `null` if there is none. */
  get route(): string | null {
    return this.#routing.route;
  }

  /** The subset that takes the call. */
  get subset(): string | null {
    return this.#routing.subset;
  }

  /** The lane that takes the call. */
  get lane(): string | null {
    return this.#routing.lane;
  }

  /** Why the call left the target that the policy gave it. */
  get fallback(): Fallback | null {
    return this.#routing.fallback;
  }

  /** The policy's time limit for all attempts together. The adapters enforce it; `run` does not. */
  get timeoutMs(): number | null {
    return this.#routing.timeoutMs;
  }

  /** The policy's time limit for one attempt. */
  get tryTimeoutMs(): number | null {
    return this.#routing.tryTimeoutMs;
  }

  /** The policy's maximum number of attempts, the first included. */
  get attempts(): number | null {
    return this.#routing.attempts;
  }

  /** The outcomes that the policy retries. */
  get retryOn(): readonly Outcome[] | null {
    return this.#routing.retryOn;
  }

  /** @internal */
  get routing(): native.Routing {
    return this.#routing;
  }

  /** Whether to make a retry with this pick: its instance is not an excluded one, and the service's retry budget
   * allows it. Takes the retry out of that budget if so. */
  mayRetry(): boolean {
    return this.#reporter.picker.mayRetry(this.#ticket);
  }

  /** Says how the call went; only the first report counts. */
  report(outcome: Outcome, options?: ReportOptions): void {
    const number = outcomes.indexOf(outcome);
    if (number < 0) {
      throw new InvalidArgumentError(
        `unknown outcome "${String(outcome)}": use ok, fail, timeout, connect_fail, overloaded or cancelled`,
      );
    }
    try {
      const { report } = this.#reporter;
      if (options) report(this.#ticket, number, options.latencyMs, options.retryAfterMs);
      else report(this.#ticket, number);
    } catch (error) {
      throw fromNative(error);
    }
  }

  /** Reports that the provider refused this caller or key: its response has the header `quorate-refused`.
   * That says nothing about the instance. Do not retry the call at another. */
  reportRefused(): void {
    this.finish({ outcome: 'cancelled', isMarked: true });
  }

  /** @internal The report of an adapter's attempt. */
  finish({ outcome, retryAfterMs, status, isMarked }: native.Verdict, latencyMs?: number, traceparent?: string): void {
    const { finish } = this.#reporter;
    const number = outcomes.indexOf(outcome);
    try {
      // The addon pays for each argument that it reads.
      if (retryAfterMs === undefined && !isMarked && !traceparent) finish(this.#ticket, number, status, latencyMs);
      else finish(this.#ticket, number, status, latencyMs, retryAfterMs, isMarked, traceparent);
    } catch (error) {
      throw fromNative(error);
    }
  }

  /** @internal Takes the state for a request's later picks from its first one, unless that is reported. */
  takeAttempts(...request: native.Described): native.Attempts | null {
    return this.#reporter.attempts(this.#ticket, ...request);
  }

  /** @internal Releases a pick that was not used. */
  release(): void {
    this.report('cancelled', { latencyMs: 0 });
  }

  /** Makes the call, and reports how it went by whether and with what it throws. */
  async run<T>(make: (pick: this) => T | PromiseLike<T>): Promise<T> {
    try {
      const result = await make(this);
      this.report('ok');
      return result;
    } catch (error) {
      this.report(outcomeOf(error));
      throw error;
    }
  }

  /** Without a report before, the call counts as cancelled, which says nothing about the instance. */
  [Symbol.dispose](): void {
    this.release();
  }
}

/** No connection was made, so nothing was sent. */
const CONNECT = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
]);
const TIMEOUT = new Set(['ETIMEDOUT', 'UND_ERR_HEADERS_TIMEOUT', 'UND_ERR_BODY_TIMEOUT']);

/** What an error of a call says of the instance. `fetch` hides the reason in `cause`. */
export function outcomeOf(error: unknown): Outcome {
  const chain = causes(error);
  const has = (codes: Set<string>): boolean =>
    chain.some((at) => codes.has(String((at as NodeJS.ErrnoException).code)));
  if (chain.some((at) => at.name === 'TimeoutError') || has(TIMEOUT)) return 'timeout';
  // The caller's own doing. The second name is axios's.
  if (chain.some((at) => at.name === 'AbortError' || at.name === 'CanceledError')) return 'cancelled';
  // An established connection also fails with EHOSTUNREACH.
  const connected = chain.some((at) => ['read', 'write'].includes(String((at as NodeJS.ErrnoException).syscall)));
  return has(CONNECT) && !connected ? 'connect_fail' : 'fail';
}

/** What it says of the instance that a signal ended the call: whose time was up waited in vain. */
export function outcomeOfAbort(reason: unknown): Outcome {
  return isError(reason) && reason.name === 'TimeoutError' ? 'timeout' : 'cancelled';
}

/** Makes picks of the numbers that cross the border; see `bindings/node/src/pick.rs`. */
export class Picks {
  static readonly #all = new WeakMap<native.Core, Picks>();
  readonly begin: ReturnType<native.Core['beginFunction']>;
  /** The client's name, which never changes once it has one. */
  caller: string | null = null;
  readonly #picker: native.Picker;
  readonly #reporter: Reporter;
  readonly #routingPlace: () => number;
  #instances: Instance[] = [];
  readonly #routings: native.Routing[] = [];

  constructor(core: native.Core) {
    const picker = core.picker();
    this.#picker = picker;
    this.#reporter = { picker, report: picker.reportFunction(), finish: picker.finishFunction(), attempts: picker.attemptsFunction() };
    this.#routingPlace = picker.routingPlaceFunction();
    this.begin = core.beginFunction();
    Picks.#all.set(core, this);
  }

  /** The picks of a client, for its adapters. */
  static of(core: native.Core): Picks {
    return Picks.#all.get(core) as Picks;
  }

  read(number: number): Pick {
    const ticket = Math.floor(number / 0x20_0000);
    const low = number - ticket * 0x20_0000;
    if ((low & FRESH) !== 0) this.#instances = [];
    const instance = this.#instances[low >>> 7] ?? this.#learn(low >>> 7);
    const state = states[low & 3] as CacheState;
    const routing = (low & ROUTED) === 0 ? UNROUTED : this.#routing();
    return new Pick(this.#reporter, ticket, instance, state, whys[(low >>> 2) & 7] as Why, routing);
  }

  /** The routing of the latest pick. */
  #routing(): native.Routing {
    const place = this.#routingPlace();
    const routing = place < 0 ? this.#picker.routing() : this.#routings[place];
    if (!routing) throw new Error('the pick has no routing');
    if (place < 0) {
      Object.freeze(routing.retryOn);
      this.#routings[~place] = routing;
    }
    return routing;
  }

  #learn(place: number): Instance {
    const instance = this.#picker.instance(place);
    if (instance === null) throw new Error('the pick has no instance');
    Object.freeze(instance.metadata);
    this.#instances[place] = Object.freeze(instance);
    return instance;
  }
}

/** A followed service: for those who pick often. */
export class Service {
  readonly #native: native.Service;
  readonly #picks: Picks;
  /** Made by the first pick without options. */
  #pick: (() => number) | undefined;
  /** The service's name. */
  readonly name: string;

  /** @internal */
  constructor(name: string, service: native.Service, picks: Picks) {
    this.name = name;
    this.#native = service;
    this.#picks = picks;
  }

  /** The view of this moment, from memory; `null` while nothing is known. */
  get view(): ServiceView | null {
    return this.#native.view();
  }

  /** Chooses an instance for one call, from memory: no network, no waiting. Throws
   * `NoEndpointsError`. */
  pick(options?: PickOptions): Pick {
    try {
      if (options === undefined) {
        this.#pick ??= this.#native.pickFunction();
        return this.#picks.read(this.#pick());
      }
      const given = wishes(options);
      const { hash, exclude } = given;
      const described = describe(given);
      return this.#picks.read(described ? this.#native.pickCall(described, hash, exclude) : this.#native.pick(hash, exclude));
    } catch (error) {
      throw fromNative(error);
    }
  }

  /** Whether the service can afford one more retry; takes it out of the budget if so. */
  mayRetry(): boolean {
    return call(() => this.#native.mayRetry());
  }

  /** @internal Searches for the service that this name means as a URL host. */
  findHost(signal: AbortSignal | undefined): Promise<string> {
    return run((cancel) => this.#native.findHost(cancel), signal);
  }
}

const PICK = ['hash', 'exclude', 'method', 'path', 'labels', 'headers', 'baggage'] as const;

/** What the native addon wants to know. */
export function wishes(options: PickOptions | undefined): PickOptions & { hash?: string | Uint8Array | bigint; exclude?: string[] } {
  return known(options, PICK) as { exclude?: string[] };
}
