/** The attempts of one outgoing request, for every adapter: the core's picks and retries, with headers and spans. */

import { performance } from 'node:perf_hooks';
import { type Labels, labelTexts } from '../call.js';
import type { Client } from '../client.js';
import { type Context, current, EMPTY, mergeBaggage } from '../context.js';
import { fromNative, InvalidArgumentError } from '../errors.js';
import { call, native } from '../native.js';
import { type Pick, Picks, UNROUTED } from '../pick.js';
import { type Attributes, type ClientSpan, currentParent, type Parent } from '../tracing.js';

/** The header that names the calling service. */
export const CALLER_HEADER = 'quorate-caller';
/** The header or trailer that marks the rejection of a caller or key. */
export const REFUSED_HEADER = 'quorate-refused';

// The bits of `begin`'s argument `traits`.
const IS_HOST = 1;
const HAS_LABELS = 2;
const IS_IDEMPOTENT = 4;
const CAN_HEDGE = 8;
const HEDGES = 16;

/** An outgoing request, as a `labels` function sees it. */
export interface OutgoingRequest {
  /** In upper case; `POST` for gRPC. */
  readonly method: string;
  /** With its query; `/package.Service/Method` for gRPC. */
  readonly path: string;
  /** The value of a header or of gRPC metadata, by its name in lower case. */
  header(this: void, name: string): string | undefined;
}

/** The options that all adapters have. */
export interface AdapterOptions {
  /** How many other instances a request may be sent to, unless the policy sets `attempts`; 5 by default. */
  retries?: number | undefined;
  /** Labels of each request, for the policy's routes. They override those of `callContext`. */
  labels?: Labels | ((request: OutgoingRequest) => Labels | undefined) | undefined;
}

/** What an adapter knows about a request. */
export interface Traits {
  /** It may run twice. */
  idempotent: boolean;
  /** Its body can be sent again. */
  repeatable: boolean;
  /** The adapter runs in the caller's context, so the request inherits its baggage, labels and trace. */
  inherits: boolean;
  /** Whether to hedge unless the policy decides; `undefined` if the adapter cannot. */
  hedge?: boolean;
}

/** Throws unless `retries` is a count. */
export function checkRetries(retries: number | undefined): void {
  if (retries !== undefined && (!Number.isInteger(retries) || retries < 0)) {
    throw new InvalidArgumentError(`retries must be a non-negative integer, got ${String(retries)}`);
  }
}

/** Host and port of `host:port`; the host of an IPv6 address without its brackets. */
export function hostAndPort(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) };
}

/** The instances that one request is sent to: each a different one, by the rules of its first pick. */
export class Attempts {
  readonly client: Client;
  readonly request: OutgoingRequest;
  readonly traits: Traits;
  readonly #retries: number | undefined;
  readonly #context: Context;
  #labels: Record<string, string> | undefined;
  readonly #baggage: string | undefined;
  /** The context's trace headers, unless the request has its own. */
  readonly #trace: Context['headers'] | undefined;
  readonly #traceparent: string | undefined;
  readonly #parent: Parent | undefined;
  readonly #picks: Picks;
  #first: Pick | undefined;
  /** When the policy's `timeout` ends. */
  #deadline: number | undefined;
  #core: native.Attempts | null | undefined;
  #retried = 0;

  constructor(client: Client, request: OutgoingRequest, options: AdapterOptions, traits: Traits) {
    this.client = client;
    this.#picks = Picks.of(client.core);
    this.request = request;
    this.traits = traits;
    // The addon takes 32 bits.
    this.#retries = options.retries && Math.min(options.retries, 2 ** 31);
    const context = traits.inherits ? current() : EMPTY;
    this.#context = context;
    const labels = typeof options.labels === 'function' ? options.labels(request) : options.labels;
    this.#labels = labels ? { ...context.labels, ...labelTexts(labels) } : context.labels;
    const traceparent = request.header('traceparent');
    this.#trace = traceparent === undefined && context.headers.traceparent ? context.headers : undefined;
    this.#traceparent = traceparent ?? context.headers.traceparent;
    this.#parent = traits.inherits
      ? currentParent(() => this.#trace ?? { traceparent, tracestate: request.header('tracestate') })
      : undefined;
    const inherited = mergeBaggage(context.headers.baggage, this.#parent?.baggage);
    this.#baggage = inherited ? mergeBaggage(request.header('baggage'), inherited) : request.header('baggage');
  }

  /** Adds labels before the first pick. The program's own take precedence. */
  protected addLabels(labels: Record<string, string>): void {
    this.#labels = { ...labels, ...this.#labels };
  }

  /** The number of retries so far. */
  get retried(): number {
    return this.#retried;
  }

  /** What the policy decided at the first pick. */
  get routing(): native.Routing {
    return this.#first?.routing ?? UNROUTED;
  }

  /** What is left of the policy's `timeout`. */
  get remainingMs(): number | null {
    return this.#deadline === undefined ? null : Math.max(this.#deadline - performance.now(), 0);
  }

  /** The first pick; `null` if `name` is a URL's host whose service is not known yet. */
  protected open(name: string, isHost: boolean): Pick | null {
    const { idempotent, hedge } = this.traits;
    const { method, path } = this.request;
    const hedging = hedge === undefined ? 0 : CAN_HEDGE | (hedge ? HEDGES : 0);
    const bits = (isHost ? IS_HOST : 0) | (this.#labels ? HAS_LABELS : 0) | (idempotent ? IS_IDEMPOTENT : 0) | hedging;
    let number: number | null;
    try {
      number = this.#picks.begin(name, bits, this.#retries, method, path, this.#baggage, this.#labels, this.#header());
    } catch (error) {
      throw fromNative(error);
    }
    if (number === null) return null;
    this.#first = this.#picks.read(number);
    this.#core = undefined;
    const { timeoutMs } = this.#first.routing;
    if (timeoutMs !== null) this.#deadline ??= performance.now() + timeoutMs;
    return this.#first;
  }

  /** Reads a header of the request, or else one that the context propagates. */
  #header(): OutgoingRequest['header'] {
    const inherited = this.#context.propagated;
    const { header } = this.request;
    return inherited ? (name) => header(name) ?? (Object.hasOwn(inherited, name) ? inherited[name] : '') : header;
  }

  /** The core's state for later picks. It ends with the first pick, so call this before that is reported as not `ok`. */
  keep(): native.Attempts | null | undefined {
    const { method, path } = this.request;
    this.#core ??= this.#first?.takeAttempts(method, path, this.#baggage, this.#labels, this.#header());
    return this.#core;
  }

  /**
   * An instance that is neither tried nor `skipped`, or `null` if there is no other one. Only a pick that
   * excludes nothing throws.
   */
  pick(service: string, skipped: readonly string[] = []): Pick | null {
    const core = this.keep();
    const excludes = skipped.length > 0 || this.#retried > 0;
    if (!core) return excludes ? null : this.open(service, false);
    const number = call(() => (excludes ? core.another([...skipped]) : core.pick()));
    return number === null ? null : this.#picks.read(number);
  }

  /** Notes a refusal for the request being served. Call it before the application sees the response. */
  note({ isMarked, status = 0 }: native.Verdict): void {
    const { refusals } = this.#context;
    if (refusals && isMarked && native.refusalMark(status) !== null) refusals.seen = true;
  }

  /** Another instance after `failed`, if the core allows it. `hasExpired`: the policy's `try_timeout` ended it. */
  retry(verdict: native.Verdict, failed: Pick, hasExpired = false): Pick | null {
    const { repeatable, idempotent } = this.traits;
    if (!repeatable || verdict.outcome === 'ok') return null;
    return this.#resend(this.keep()?.retry(failed.id, verdict, idempotent, hasExpired) ?? null);
  }

  /** How long after the first pick the request is late; `null` if it is not hedged. */
  hedgeDelayMs(): number | null {
    return (this.traits.repeatable && (this.routing.hedge ?? this.traits.hedge) && this.keep()?.hedgeDelayMs()) || null;
  }

  /** The instance for the copy of a late request, if the core allows one. */
  hedge(): Pick | null {
    return this.#resend(this.keep()?.hedge() ?? null);
  }

  #resend(number: number | null): Pick | null {
    if (number === null) return null;
    this.#retried += 1;
    return this.#picks.read(number);
  }

  /** Begins an attempt. Its span has this name, the protocol's attributes, and those of the pick. */
  begin(pick: Pick, name: string, attributes: () => Attributes): Attempt {
    const service = this.#parent && this.keep()?.service();
    const span = this.#parent?.startSpan(name, {
      ...attributes(),
      'server.address': service,
      'service.peer.name': service,
      'network.peer.address': hostAndPort(pick.address).host,
      'network.peer.port': hostAndPort(pick.address).port,
      'quorate.instance.id': pick.id,
      'quorate.route': pick.route ?? undefined,
      'quorate.subset': pick.subset ?? undefined,
      'quorate.lane': pick.lane ?? undefined,
      'quorate.fallback': pick.fallback ?? undefined,
    });
    return new Attempt(this, pick, this.#headers(span), span, span?.headers.traceparent ?? this.#traceparent);
  }

  /** The headers in which an attempt differs from the request. An empty value removes one. */
  #headers(span: ClientSpan | undefined): Attempt['headers'] {
    const { header } = this.request;
    const changes: Attempt['headers'] = {};
    const set = (name: string, value = ''): void => {
      if (value !== (header(name) ?? '')) changes[name] = value;
      else if (name in changes) delete changes[name];
    };
    const inherited = this.#context.propagated;
    for (const name in inherited) if (header(name) === undefined) set(name, inherited[name]);
    const trace = span?.headers.traceparent === undefined ? this.#trace : span.headers;
    if (trace) {
      set('traceparent', trace.traceparent);
      set('tracestate', trace.tracestate);
    }
    for (const name in span?.headers) set(name, span.headers[name]);
    if (this.#baggage || span) set('baggage', this.#baggage);
    this.#picks.caller ??= this.client.caller;
    // A proxy that copies its incoming headers must not call under its own caller's name.
    set(CALLER_HEADER, this.#picks.caller ?? '');
    return changes;
  }
}

/** One attempt: it reports its pick and ends its span. */
export class Attempt {
  /** The headers to set; an empty value removes one. */
  readonly headers: Record<string, string | undefined>;
  readonly #attempts: Attempts;
  readonly #pick: Pick;
  readonly #traceparent: string | undefined;
  readonly #began = performance.now();
  #span: ClientSpan | undefined;
  #latencyMs: number | undefined;

  constructor(
    attempts: Attempts,
    pick: Pick,
    headers: Attempt['headers'],
    span: ClientSpan | undefined,
    traceparent: string | undefined,
  ) {
    this.#attempts = attempts;
    this.#pick = pick;
    this.#traceparent = traceparent;
    this.headers = headers;
    this.#span = span;
  }

  /** Calls the HTTP library inside the attempt's span. */
  run<T>(send: () => T): T {
    return this.#span === undefined ? send() : this.#span.run(send);
  }

  /** The head of the response has arrived, which fixes the latency. */
  responded(): void {
    this.#latencyMs ??= performance.now() - this.#began;
  }

  /** The wait was not the instance's doing, so `end` reports no latency. */
  excuse(): void {
    this.#latencyMs = 0;
  }

  /** Only the first end counts. A cancelled attempt is not an error. */
  end(verdict: native.Verdict, errorType?: string, attributes: Attributes = {}): void {
    this.responded();
    if (verdict.outcome !== 'ok') this.#attempts.keep();
    this.#pick.finish(verdict, this.#latencyMs, this.#traceparent);
    this.#span?.end(verdict.outcome === 'cancelled' ? undefined : errorType, attributes);
    this.#span = undefined;
  }
}
