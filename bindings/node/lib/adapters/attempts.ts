/** The attempts of one outgoing request, for every adapter: the core's picks and retries, with headers and spans. */

import { type Labels, labelTexts } from '../call.js';
import type { Client } from '../client.js';
import { type Context, current, EMPTY, mergeBaggage, type Propagated } from '../context.js';
import { InvalidArgumentError } from '../errors.js';
import { call, native } from '../native.js';
import { type Pick, Picks, UNROUTED } from '../pick.js';
import { type Attributes, type ClientSpan, currentParent, type Parent } from '../tracing.js';

/** The header that names the calling service. */
export const CALLER_HEADER = 'quorate-caller';
/** The header or trailer that marks the rejection of a caller or key. */
export const REFUSED_HEADER = 'quorate-refused';

/** An outgoing request, as a `labels` function sees it. */
export interface OutgoingRequest {
  /** In upper case; `POST` for gRPC. */
  readonly method: string;
  /** With its query; `/package.Service/Method` for gRPC. */
  readonly path: string;
  /** The value of a header or of gRPC metadata, by its name in lower case. */
  header(name: string): string | undefined;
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
  readonly idempotent: boolean;
  readonly #repeatable: boolean;
  readonly #hedge: boolean | undefined;
  readonly #retries: number | undefined;
  #labels: Record<string, string> | undefined;
  readonly #propagated: Propagated;
  readonly #parent: Parent | undefined;
  readonly #refusals: Context['refusals'];
  /** The context's propagated headers. Those of the request take precedence. */
  readonly #inherited: Context['propagated'];
  protected readonly picks: Picks;
  /** Set by the first pick, because the service's policy names the headers that it needs. */
  #core: native.Attempts | undefined;
  #service = '';
  #routing: native.Routing | undefined;
  #retried = 0;

  constructor(client: Client, request: OutgoingRequest, options: AdapterOptions, traits: Traits) {
    this.client = client;
    this.picks = Picks.of(client.core);
    this.request = request;
    this.idempotent = traits.idempotent;
    this.#repeatable = traits.repeatable;
    this.#hedge = traits.hedge;
    // The addon takes 32 bits.
    this.#retries = options.retries && Math.min(options.retries, 2 ** 31);
    const context = traits.inherits ? current() : EMPTY;
    this.#refusals = context.refusals;
    const labels = typeof options.labels === 'function' ? options.labels(request) : options.labels;
    this.#labels = labels ? { ...context.labels, ...labelTexts(labels) } : context.labels;
    this.#inherited = context.propagated;
    const own = { traceparent: request.header('traceparent'), tracestate: request.header('tracestate') };
    const { traceparent, tracestate } =
      own.traceparent === undefined && context.headers.traceparent ? context.headers : own;
    this.#parent = traits.inherits ? currentParent({ traceparent, tracestate }) : undefined;
    const inherited = mergeBaggage(context.headers.baggage, this.#parent?.baggage);
    const baggage = request.header('baggage') ?? '';
    this.#propagated = { traceparent, tracestate, baggage: inherited ? mergeBaggage(baggage, inherited) : baggage };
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
    return this.#routing ?? UNROUTED;
  }

  /** What is left of the policy's `timeout`. */
  get remainingMs(): number | null {
    return this.routing.timeoutMs === null ? null : (this.#core?.remainingMs() ?? null);
  }

  /**
   * An instance that is neither tried nor `skipped`, or `null` if there is no other one. Only a pick that
   * excludes nothing throws.
   */
  pick(service: string, skipped: readonly string[] = []): Pick | null {
    if (this.#core === undefined || this.#routing === undefined) this.#core = this.#open(service);
    const attempts = this.#core;
    const excludes = skipped.length > 0 || this.#retried > 0;
    return this.#read(call(() => (excludes ? attempts.another([...skipped]) : attempts.pick())));
  }

  /** Notes a refusal for the request being served. Call it before the application sees the response. */
  note({ isMarked, status = 0 }: native.Verdict): void {
    if (this.#refusals && isMarked && native.refusalMark(status) !== null) this.#refusals.seen = true;
  }

  /** Another instance after `failed`, if the core allows it. `hasExpired`: the policy's `try_timeout` ended it. */
  retry(verdict: native.Verdict, failed: Pick, hasExpired = false): Pick | null {
    if (!this.#repeatable || verdict.outcome === 'ok') return null;
    const pick = this.#read(this.#core?.retry(failed.id, verdict, this.idempotent, hasExpired) ?? null);
    if (pick !== null) this.#retried += 1;
    return pick;
  }

  /** How long after the first pick the request is late; `null` if it is not hedged. */
  hedgeDelayMs(): number | null {
    return (this.#repeatable && this.#core?.hedgeDelayMs()) || null;
  }

  /** The instance for the copy of a late request, if the core allows one. */
  hedge(): Pick | null {
    const pick = this.#read(this.#core?.hedge() ?? null);
    if (pick !== null) this.#retried += 1;
    return pick;
  }

  #open(name: string): native.Attempts {
    this.#service = name;
    const { method, path } = this.request;
    const inherited = this.#inherited ?? {};
    const header = (key: string) => this.request.header(key) ?? (Object.hasOwn(inherited, key) ? inherited[key] : '');
    const { baggage } = this.#propagated;
    const core = call(() => this.picks.attempts(name, method, path, this.#labels, header, baggage, this.#retries));
    if (this.#hedge !== undefined) core.offerHedge(this.idempotent, this.#hedge);
    return core;
  }

  #read(number: number | null): Pick | null {
    const pick = number === null ? null : this.picks.read(number);
    this.#routing ??= pick?.routing;
    return pick;
  }

  /** Begins an attempt. Its span has this name, the protocol's attributes, and those of the pick. */
  begin(pick: Pick, name: string, attributes: () => Attributes): Attempt {
    const span = this.#parent?.startSpan(name, {
      ...attributes(),
      'server.address': this.#service,
      'service.peer.name': this.#service,
      'network.peer.address': hostAndPort(pick.address).host,
      'network.peer.port': hostAndPort(pick.address).port,
      'quorate.instance.id': pick.id,
      'quorate.route': pick.route ?? undefined,
      'quorate.subset': pick.subset ?? undefined,
      'quorate.lane': pick.lane ?? undefined,
      'quorate.fallback': pick.fallback ?? undefined,
    });
    return new Attempt(pick, this.#headers(span), span, span?.headers.traceparent ?? this.#propagated.traceparent);
  }

  /** The headers in which an attempt differs from the request. An empty value removes one. */
  #headers(span: ClientSpan | undefined): Attempt['headers'] {
    const changes: Attempt['headers'] = {};
    const set = (name: string, value = ''): void => {
      if (value !== (this.request.header(name) ?? '')) changes[name] = value;
      else if (name in changes) delete changes[name];
    };
    for (const name in this.#inherited) if (this.request.header(name) === undefined) set(name, this.#inherited[name]);
    const trace = span?.headers.traceparent === undefined ? this.#propagated : span.headers;
    set('traceparent', trace.traceparent);
    set('tracestate', trace.tracestate);
    for (const name in span?.headers) set(name, span.headers[name]);
    set('baggage', this.#propagated.baggage);
    this.picks.caller ??= this.client.caller;
    // A proxy that copies its incoming headers must not call under its own caller's name.
    set(CALLER_HEADER, this.picks.caller ?? '');
    return changes;
  }
}

/** One attempt: it reports its pick and ends its span. */
export class Attempt {
  /** The headers to set; an empty value removes one. */
  readonly headers: Record<string, string | undefined>;
  readonly #pick: Pick;
  readonly #traceparent: string | undefined;
  readonly #began = performance.now();
  #span: ClientSpan | undefined;
  #latencyMs: number | undefined;

  constructor(pick: Pick, headers: Attempt['headers'], span: ClientSpan | undefined, traceparent: string | undefined) {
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
    this.#pick.finish(verdict, this.#latencyMs, this.#traceparent);
    this.#span?.end(verdict.outcome === 'cancelled' ? undefined : errorType, attributes);
    this.#span = undefined;
  }
}
