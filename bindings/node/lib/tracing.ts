/** The host program's OpenTelemetry tracer, if it has one. No exported type mentions the optional package. */

import type * as OpenTelemetry from '@opentelemetry/api';

/** Attributes of a span; those without a value are left out. */
export type Attributes = Record<string, string | number | undefined>;
type Headers = { traceparent?: string | undefined; tracestate?: string | undefined };

/** The key under which OpenTelemetry's SDK looks for `suppressTracing`. */
const SUPPRESS_TRACING = Symbol.for('OpenTelemetry SDK Context Key SUPPRESS_TRACING');

/** The global through which all copies of version 1 of the API find the tracer, the propagator and the context. */
const REGISTERED = Symbol.for('opentelemetry.js.api.1');

let loaded: typeof OpenTelemetry | null | undefined;

function openTelemetry(): typeof OpenTelemetry | null {
  // Many programs have the package only as a dependency of another, and its no-op spans are not free.
  if (!(REGISTERED in globalThis)) return null;
  if (loaded === undefined) {
    try {
      loaded = require('@opentelemetry/api') as typeof OpenTelemetry;
      // A copy from before version 1 cannot reach that tracer.
      if (!loaded.propagation.createBaggage) loaded = null;
    } catch {
      loaded = null;
    }
  }
  return loaded;
}

/**
 * Runs `work` in the trace that `incoming` names, and with `lane` in the tracer's own baggage. The host's
 * instrumentation may have read the baggage before an entry point removed an outsider's lane.
 */
export function withTracerContext<T>(incoming: Headers | undefined, lane: string | null, work: () => T): T {
  const api = openTelemetry();
  if (api === null) return work();
  let context = api.context.active();
  if (incoming !== undefined) {
    const own = api.trace.getSpan(context);
    context = api.propagation.extract(context, incoming);
    // The host's server span for this request is a better parent than the caller's span.
    const traceId = api.trace.getSpanContext(context)?.traceId;
    if (own !== undefined && own.spanContext().traceId === traceId) context = api.trace.setSpan(context, own);
  }
  const baggage = api.propagation.getBaggage(context) ?? api.propagation.createBaggage();
  const changed = lane === null ? baggage.removeEntry('lane') : baggage.setEntry('lane', { value: lane });
  return api.context.with(api.propagation.setBaggage(context, changed), work);
}

/** The `traceparent` of the active span. */
export function activeTraceparent(): string | undefined {
  const [api, headers] = [openTelemetry(), {} as Headers];
  api?.propagation.inject(api.context.active(), headers);
  return headers.traceparent;
}

/** A client span, from the start of an attempt to its end. */
export interface ClientSpan {
  /** The headers that make the called service's spans its children. */
  headers: Record<string, string>;
  /** Runs the HTTP library without its own instrumentation, which would add a second span and `traceparent`. */
  run<T>(send: () => T): T;
  end(errorType: string | undefined, attributes: Attributes): void;
}

/** The place in a trace where a request was made; its retries start later, from other callbacks. */
export interface Parent {
  /** The tracer's own baggage. */
  baggage: string | undefined;
  startSpan(name: string, attributes: Attributes): ClientSpan;
}

/** The active span, or else the one that `headers` name; `undefined` without OpenTelemetry. */
export function currentParent(headers: () => Headers): Parent | undefined {
  const api = openTelemetry();
  if (api === null) return undefined;
  const active = api.context.active();
  const parent = api.trace.getSpan(active) === undefined ? api.propagation.extract(active, headers()) : active;
  const inject = (context: OpenTelemetry.Context): Record<string, string> => {
    const injected = {};
    api.propagation.inject(context, injected);
    return injected;
  };
  return {
    baggage: inject(parent).baggage,
    startSpan(name, attributes) {
      const span = api.trace.getTracer('quorate').startSpan(name, { kind: api.SpanKind.CLIENT, attributes }, parent);
      const context = api.trace.setSpan(parent, span);
      return {
        headers: inject(context),
        run: (send) => api.context.with(context.setValue(SUPPRESS_TRACING, true), send),
        end(errorType, more) {
          span.setAttributes({ ...more, 'error.type': errorType });
          if (errorType !== undefined) span.setStatus({ code: api.SpanStatusCode.ERROR });
          span.end();
        },
      };
    },
  };
}
