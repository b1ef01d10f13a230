// Client spans through the host's OpenTelemetry SDK, and a call chain that keeps its lane and its trace.
import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { createServer } from 'node:http';
import { test } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import express from 'express';
import fastify from 'fastify';
import { middleware as fastifyMiddleware } from 'quorate/fastify';
import { serverInterceptor } from 'quorate/grpc';
import { middleware } from 'quorate/http';
import {
  adapters,
  apply,
  client,
  grpcInstance,
  httpInstance,
  listen,
  register,
  stub,
  unary,
  versions,
} from './governance.mjs';
import { name } from './server.mjs';

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const spansOf = (traceId) => exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId);

/** Runs `work` in a new trace, and returns the spans that ended within it. */
function traced(work) {
  return trace.getTracer('test').startActiveSpan('parent', async (parent) => {
    await work();
    return { parent: parent.spanContext(), spans: spansOf(parent.spanContext().traceId) };
  });
}

for (const [way, adapter] of Object.entries(adapters)) {
  const call = adapter();

  test(`${way}: each attempt has a client span, which the provider gets as its parent`, async () => {
    const service = name();
    const seen = [];
    const handler = ({ headers, socket }, response) => {
      response.writeHead(seen.push([headers.traceparent, socket.localPort]) === 1 ? 500 : 200).end();
    };
    for (let count = 0; count < 2; count++) await httpInstance(service, handler, { version: '1' });
    await apply(service, versions());
    const { parent, spans } = await traced(() => call(`http://${service}/items?a=1&sig=secret`));
    const ofAttempt = [
      { 'http.response.status_code': 500, 'error.type': '500' },
      { 'http.response.status_code': 200, 'http.request.resend_count': 1 },
    ];
    assert.deepEqual(
      spans.map(({ status }) => status.code),
      [SpanStatusCode.ERROR, SpanStatusCode.UNSET],
    );
    for (const [at, span] of spans.entries()) {
      const [traceparent, port] = seen[at];
      assert.deepEqual([span.name, span.kind, span.parentSpanContext.spanId], ['GET', SpanKind.CLIENT, parent.spanId]);
      assert.equal(traceparent, `00-${parent.traceId}-${span.spanContext().spanId}-01`);
      assert.deepEqual(span.attributes, {
        'http.request.method': 'GET',
        'url.full': `http://${service}/items?a=1&sig=REDACTED`,
        'server.address': service,
        'server.port': 80,
        'service.peer.name': service,
        'network.peer.address': '127.0.0.1',
        'network.peer.port': port,
        'quorate.instance.id': `127.0.0.1:${port}`,
        'quorate.route': 'main',
        'quorate.subset': 'stable',
        ...ofAttempt[at],
      });
    }
  });

  test(`${way}: a broken connection is an error, and cancelling is not`, async () => {
    const service = name();
    const aborting = new AbortController();
    await httpInstance(service, ({ url, socket }) => (url === '/break' ? socket.destroy() : aborting.abort()));
    const { spans } = await traced(async () => {
      await assert.rejects(call(`http://${service}/break`));
      await assert.rejects(call(`http://${service}/`, { signal: aborting.signal }));
    });
    const errors = spans.map(({ status, attributes }) => [status.code, attributes['error.type']]);
    assert.deepEqual(errors, [
      [SpanStatusCode.ERROR, way === 'axios' ? 'ECONNRESET' : 'UND_ERR_SOCKET'],
      [SpanStatusCode.UNSET, undefined],
    ]);
  });

  test(`${way}: the host's instrumentation of undici adds no second traceparent`, async (t) => {
    const service = name();
    await httpInstance(service, ({ headers }, response) => response.end(headers.traceparent));
    // The hook that @opentelemetry/instrumentation-undici uses.
    const instrument = ({ request }) => {
      propagation.inject(context.active(), request, { set: (_, key, value) => request.addHeader(key, value) });
    };
    subscribe('undici:request:create', instrument);
    t.after(() => unsubscribe('undici:request:create', instrument));
    await traced(async () => assert.match((await call(`http://${service}/`)).text, /^00-\w+-\w+-01$/));
  });
}

test('a gRPC call that reaches no instance has a span', async () => {
  const service = name();
  (await grpcInstance(service, () => {})).served.forceShutdown();
  const { spans } = await traced(() => assert.rejects(unary(stub(service))));
  assert.deepEqual(
    spans.map(({ attributes }) => attributes['error.type']),
    ['UNAVAILABLE'],
  );
});

test('a chain of Express, Fastify and gRPC keeps one lane and one trace', async () => {
  const [gateway, orders, stock, ledger] = [name(), name(), name(), name()];
  const [viaFetch, viaUndici, ledgers] = [adapters.fetch(), adapters.undici(), stub(ledger)];
  for (const lane of ['base', 'blue']) {
    const options = lane === 'base' ? {} : { metadata: { lane } };
    const next = async (_, response) => response.send(`orders ${lane}, ${(await viaUndici(`http://${stock}/`)).text}`);
    await httpInstance(orders, express().use(middleware(client, orders), next), options);
    const interceptors = [serverInterceptor(client, grpc, ledger)];
    const last = (_, reply) => reply(null, `ledger ${lane}, ${trace.getSpanContext(context.active()).traceId}`);
    await grpcInstance(ledger, last, { ...options, interceptors });
  }
  // The service in the middle has no instance in the lane.
  const app = fastify().addHook('onRequest', fastifyMiddleware(client, stock));
  await app.get('/', async () => `stock base, ${await unary(ledgers)}`).ready();
  await register(stock, await listen(app.server));
  for (const service of [orders, stock, ledger]) await apply(service, { lanes: { label: 'lane' } });

  const admit = middleware(client, gateway, { entry: true, lane: ({ headers }) => headers['x-lane'] });
  const entry = createServer((request, response) => {
    // The host's instrumentation reads the outsider's baggage before the middleware can remove the lane.
    context.with(propagation.extract(context.active(), request.headers), () => {
      admit(request, response, async () => response.end((await viaFetch(`http://${orders}/`)).text));
    });
  });
  const url = `http://127.0.0.1:${await listen(entry)}/`;

  const request = async (_, at) => {
    const [lane, headers] = at % 2 ? ['blue', { 'x-lane': 'blue' }] : ['base', { baggage: 'lane=blue' }];
    const traceId = String(at + 1).padStart(32, '0');
    const response = await fetch(url, { headers: { ...headers, traceparent: `00-${traceId}-${'1'.repeat(16)}-01` } });
    assert.equal(await response.text(), `orders ${lane}, stock base, ledger ${lane}, ${traceId}`);
    const spans = spansOf(traceId).reverse();
    assert.deepEqual(
      spans.map(({ attributes }) => attributes['server.address']),
      [orders, stock, ledger],
    );
    const parents = ['1'.repeat(16), ...spans.slice(0, 2).map((span) => span.spanContext().spanId)];
    assert.deepEqual(
      spans.map((span) => span.parentSpanContext.spanId),
      parents,
    );
    const { name: rpc, attributes } = spans[2];
    assert.deepEqual(
      [rpc, attributes['rpc.system.name'], attributes['rpc.method'], attributes['rpc.status_code']],
      ['test.Shop/Get', 'grpc', 'test.Shop/Get', 'OK'],
    );
    assert.equal(attributes['quorate.lane'], lane === 'blue' ? lane : undefined);
  };
  // The second round reuses the connections of the first, with each request in the other lane.
  await Promise.all(Array.from({ length: 5 }, request));
  await Promise.all(Array.from({ length: 5 }, (_, at) => request(_, at + 5)));
});
