/** What the provider middleware of all frameworks shares: translating a request for the core, and its lane. */

import { AsyncResource } from 'node:async_hooks';
import { type Labels, labelTexts } from '../call.js';
import type { Client } from '../client.js';
import { type Context, mergeBaggage, requestContext, withLane } from '../context.js';
import { InvalidArgumentError, type ResourceExhaustedError } from '../errors.js';
import { native, run } from '../native.js';
import { type Duration, known } from '../options.js';
import { CALLER_HEADER, REFUSED_HEADER } from './attempts.js';
import { Served } from './served.js';

/** The options of provider middleware. `Request` is the framework's type. */
export interface MiddlewareOptions<Request> {
  /** The labels of a request, for the policy's limits. */
  labels?: ((request: Request) => Labels | undefined) | undefined;
  /** Requests come from outsiders, so their lane and their `quorate-caller` header are removed. */
  entry?: boolean | undefined;
  /** Sets the lane of a request. Without a result, the request keeps its own, unless this is an `entry`. */
  lane?: string | ((request: Request) => string | null | undefined) | undefined;
  /** Exact paths that are always admitted and not reported as served, such as those of health checks. */
  exempt?: readonly string[] | undefined;
  /** With `false`, only a verified client certificate names the caller; `true` by default. */
  trustCallerHeader?: boolean | undefined;
  /** How long a request whose client has left still counts, if its handler never responds; 30 s by default. */
  abandonedTimeoutMs?: Duration | undefined;
}

const OPTIONS = ['labels', 'entry', 'lane', 'exempt', 'trustCallerHeader', 'abandonedTimeoutMs'] as const;
const ABANDONED_TIMEOUT_MS = 30_000;
/** The longest delay that `setTimeout` accepts. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** An incoming request in any framework. */
export interface Incoming {
  method: string | undefined;
  path: string | undefined;
  /** The peer's verified certificate in DER; `undefined` on a connection without mutual TLS. */
  certificate: Uint8Array | undefined;
  header(this: void, name: string): string | undefined;
  /** An empty value removes the header. */
  setHeader(name: string, value: string): void;
  /** Set by the admission, unless the request is exempt. */
  served?: Served | undefined;
}

/** An admitted request. */
export class Admitted {
  /** `null` if no limit counts the request. */
  admission: { release(): void } | null = null;
  /** Runs code in the request's context, which outgoing calls inherit. */
  readonly scope: AsyncResource;
  readonly #context: Context;
  readonly #abandonedTimeoutMs: number;

  constructor(context: Context, abandonedTimeoutMs: number) {
    this.scope = requestContext(context, () => new AsyncResource('QuorateRequest'));
    this.#context = context;
    this.#abandonedTimeoutMs = abandonedTimeoutMs;
  }

  /** The value of `quorate-refused` for a response with this status, if it passes a refusal on. */
  mark(status: number): string | null {
    return this.#context.refusals?.seen ? native.refusalMark(status) : null;
  }

  /** The client has left while the handler runs. Returns a function that releases the request; a timeout also does. */
  abandon(): () => void {
    const timer = setTimeout(() => this.admission?.release(), this.#abandonedTimeoutMs).unref();
    return () => {
      clearTimeout(timer);
      this.admission?.release();
    };
  }
}

/** The `certificate` of a peer that has none, although the server asked for one. */
export const NO_CERTIFICATE: Uint8Array = new Uint8Array();

/** The response for an admission's error, which ends `served`. */
export function rejection(error: unknown, protocol: 'http' | 'grpc', served?: Served): native.Rejection {
  const { code, message, retryAfterMs, refused } = error as ResourceExhaustedError;
  const response = native.rejection(
    { code: String(code), message: String(message), retryAfterMs, refused },
    protocol === 'grpc',
  );
  served?.respond(response.status, 'retry-after' in response.headers, REFUSED_HEADER in response.headers).end();
  return response;
}

/**
 * A function that admits the requests of a service. It returns a promise only to reject a request or to wait for the
 * policy, and throws what the options' functions throw.
 */
export function provider<Request>(
  client: Client,
  service: string,
  options: MiddlewareOptions<Request> | undefined,
): (request: Request, incoming: Incoming) => Admitted | Promise<Admitted> {
  const {
    labels,
    entry,
    lane,
    exempt = [],
    trustCallerHeader,
    abandonedTimeoutMs = ABANDONED_TIMEOUT_MS,
  } = known(options, OPTIONS);
  if (!(abandonedTimeoutMs >= 0 && abandonedTimeoutMs <= MAX_TIMEOUT_MS)) {
    throw new InvalidArgumentError(`abandonedTimeoutMs must be from 0 to ${MAX_TIMEOUT_MS}, got ${abandonedTimeoutMs}`);
  }
  // A string also has `includes`, which would exempt all its prefixes.
  if (!Array.isArray(exempt)) throw new InvalidArgumentError("exempt must be an array, such as ['/healthz']");
  // Checks the name, and subscribes to the policy before the first request.
  client.policy(service);
  const { core } = client;
  const begin = core.beginServingFunction(service, trustCallerHeader !== false && !entry);
  const report = core.servedFunction(service);
  const release = core.releaseFunction();
  return (request, incoming) => {
    const { method, path, header, certificate } = incoming;
    const claimed = header(CALLER_HEADER) ?? '';
    const headers = { baggage: '', traceparent: header('traceparent'), tracestate: header('tracestate') };
    const context: Context = { headers, propagated: undefined, refusals: { seen: false } };
    let caller = claimed;
    const read = (admits: boolean, texts?: Record<string, string>): native.Begun => {
      const result = begin(claimed, certificate, admits, method, path, undefined, texts, header);
      const begun: native.Begun = typeof result === 'number' ? { slot: result } : result;
      const established = begun.caller ?? claimed;
      // The application reads the same name as the policy.
      if (established !== caller) incoming.setHeader(CALLER_HEADER, established);
      caller = established;
      context.propagated = begun.propagated;
      return begun;
    };
    const isExempt = exempt.length > 0 && exempt.includes(path?.split('?')[0]);
    // The program's functions see the established caller too.
    if (isExempt || labels || typeof lane === 'function') read(false);
    headers.baggage = mergeBaggage(header('baggage'), undefined);
    const chosen = (typeof lane === 'function' ? lane(request) : lane) ?? null;
    if (entry || chosen !== null) {
      headers.baggage = withLane(headers.baggage, chosen);
      // For handlers that pass the request's headers on.
      incoming.setHeader('baggage', headers.baggage);
    }
    const admitted = new Admitted(context, abandonedTimeoutMs);
    if (isExempt) return admitted;
    const texts = labelTexts(labels?.(request));
    incoming.served = new Served(report);
    const admit = (): Admitted | Promise<Admitted> => {
      const { isEarly, refusal, slot } = read(true, texts);
      if (isEarly) return run((cancel) => core.policyKnown(service, cancel), undefined).then(admit);
      if (refusal) return Promise.reject(refusal);
      if (slot) admitted.admission = { release: () => release(slot) };
      return admitted;
    };
    return admit();
  };
}
