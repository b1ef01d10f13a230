/** The context that outgoing calls inherit from the request being served: baggage, labels and the trace. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { type Labels, labelTexts } from './call.js';
import { call, native } from './native.js';
import { known } from './options.js';
import { activeTraceparent, withTracerContext } from './tracing.js';

/** What `callContext` adds to the current context. */
export interface CallContext {
  /** The lane of the calls; `null` removes the current one. */
  lane?: string | null | undefined;
  /** Labels for routes and sticky splits. They stay in this process. */
  labels?: Labels | undefined;
  /** Members for the W3C `baggage` header, such as `tenant=7`. */
  baggage?: string | undefined;
}

/** The headers that travel along a call chain. */
export interface Propagated {
  baggage: string;
  traceparent?: string | undefined;
  tracestate?: string | undefined;
}

/** The context itself. */
export interface Context {
  headers: Propagated;
  labels?: Record<string, string> | undefined;
  /** The headers of the request being served that its policy's `propagate_headers` names. */
  propagated?: Record<string, string> | undefined;
  /** Whether a call in the context of that request has ended in a refusal. */
  refusals?: { seen: boolean } | undefined;
}

/** The context outside any request. */
export const EMPTY: Context = { headers: { baggage: '' } };

const storage = new AsyncLocalStorage<Context>();

/** The context of the running code. */
export function current(): Context {
  return storage.getStore() ?? EMPTY;
}

/** Runs `work` in the context of an incoming request. */
export function requestContext<T>(context: Context, work: () => T): T {
  const { headers } = context;
  return storage.run(context, () => withTracerContext(headers, laneOf(headers.baggage), work));
}

/**
 * Runs `work`, and everything that it starts, with a lane, labels or baggage. The adapters apply them
 * to outgoing calls; a bare `pick` does not.
 *
 *     await callContext({ lane: 'blue' }, () => fetch('http://shop/items'));
 */
export function callContext<T>(context: CallContext, work: () => T): T {
  const { lane, labels, baggage: added } = known(context, ['lane', 'labels', 'baggage']);
  const outer = current();
  let baggage = mergeBaggage(added, outer.headers.baggage);
  if (lane !== undefined) baggage = withLane(baggage, lane);
  const inner = {
    ...outer,
    headers: { ...outer.headers, baggage },
    labels: { ...outer.labels, ...labelTexts(labels) },
  };
  return storage.run(inner, lane === undefined ? work : () => withTracerContext(undefined, laneOf(baggage), work));
}

/** The header of OpenTelemetry's active span, or else of the request being served; empty if there is none. */
export function currentTraceparent(): string {
  return activeTraceparent() ?? current().headers.traceparent ?? '';
}

/** Runs `work` in the trace that the header names, if there is one. */
export function continuing<T>(traceparent: string | null, work: () => T): T {
  if (traceparent === null) return work();
  const outer = current();
  return requestContext({ ...outer, headers: { baggage: outer.headers.baggage, traceparent } }, work);
}

/** The baggage of the current context, as header text; empty if there is none. */
export function currentBaggage(): string {
  return current().headers.baggage;
}

/** The lane of the current context. */
export function currentLane(): string | null {
  return laneOf(currentBaggage());
}

/** The lane in the text of a `baggage` header. */
export function laneOf(baggage: string | null | undefined): string | null {
  return baggage ? call(() => native.laneOf(baggage)) : null;
}

/** The text of a `baggage` header with this lane, or with `null` without one. Its other members stay. */
export function withLane(baggage: string | null | undefined, lane: string | null): string {
  return call(() => native.withLane(baggage ?? '', lane || null));
}

/** The members of two `baggage` headers, within the W3C's bounds; those of `own` win. */
export function mergeBaggage(own: string | undefined, inherited: string | undefined): string {
  return own || inherited ? call(() => native.mergeBaggage(own ?? '', inherited ?? '')) : '';
}
