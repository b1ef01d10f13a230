// What programs that use no policy rely on in the adapters, and where the added headers must not go.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { createServer } from 'node:http';
import { test } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import { callContext, Pick } from 'quorate';
import { createFetch } from 'quorate/fetch';
import { clientInterceptor, registerResolver } from 'quorate/grpc';
import { middleware } from 'quorate/http';
import { interceptor } from 'quorate/undici';
import { Agent, interceptors, request, Headers as UndiciHeaders } from 'undici';
import { adapters, client, grpcInstance, httpInstance, listen, open, Shop, stub, unary } from './governance.mjs';
import { name, until } from './server.mjs';

const { INTERNAL, UNAVAILABLE } = grpc.status;
const replying = (text) => (_, reply) => reply(null, text);
const echo = ({ headers }, response) => response.end(JSON.stringify(headers));

test('grpc: calls follow the weights, and avoid a failing instance', async (t) => {
  const [service, scheme] = [name(), name()];
  await grpcInstance(service, replying('a'), { weight: 1 });
  await grpcInstance(service, replying('b'), { weight: 9 });
  await grpcInstance(service, (_, reply) => reply({ code: INTERNAL, details: 'c' }), { weight: 9 });
  registerResolver(open(), grpc, scheme);
  const shop = new Shop(`${scheme}:///${service}`, grpc.credentials.createInsecure());
  t.after(() => shop.close());
  const call = () => unary(shop).catch(({ details }) => details);
  const seen = new Set();
  await until(async () => seen.add(await call()).size === 3);
  const counts = { a: 0, b: 0, c: 0 };
  for (let count = 0; count < 300; count++) counts[await call()] += 1;
  assert.ok(counts.b > 2 * counts.a && counts.c < 30, JSON.stringify(counts));
});

test('grpc: a call is reported for the instance that took it', async (t) => {
  const service = name();
  for (const id of ['a', 'b', 'c']) await grpcInstance(service, replying(id), { id, weight: id === 'a' ? 50 : 1 });
  const shop = stub(service, null);
  const { mock } = t.mock.method(Pick.prototype, 'finish');
  const expected = [];
  for (let count = 0; count < 12; count++) expected.push([await unary(shop), 'ok']);
  assert.deepEqual(
    mock.calls.map((call) => [call.this.id, call.arguments[0].outcome]),
    expected,
  );
});

test('grpc: without an instance a call fails, unless it waits for readiness', async () => {
  const service = name();
  const shop = stub(service, null);
  await assert.rejects(unary(shop), { code: UNAVAILABLE, details: new RegExp(service) });
  const waiting = new Promise((resolve) => {
    shop.get('request', new grpc.Metadata({ waitForReady: true }), (error, reply) => resolve(error ?? reply));
  });
  const { served } = await grpcInstance(service, replying('first'));
  assert.equal(await waiting, 'first');
  served.forceShutdown();
  await until(() => unary(shop).catch(({ code }) => code === UNAVAILABLE));
});

test('grpc: calls fail after the client has closed', async (t) => {
  const [service, scheme, closing] = [name(), name(), open()];
  await grpcInstance(service, replying('fine'));
  registerResolver(closing, grpc, scheme);
  const shops = [[], [clientInterceptor(closing, grpc)]].map(
    (interceptors) => new Shop(`${scheme}:///${service}`, grpc.credentials.createInsecure(), { interceptors }),
  );
  for (const shop of shops) {
    t.after(() => shop.close());
    assert.equal(await unary(shop), 'fine');
  }
  await closing.close();
  for (const shop of shops) await assert.rejects(unary(shop), { code: UNAVAILABLE, details: /closed/ });
});

test('fetch: a custom fetch gets headers in the form that the caller gave', async () => {
  const service = name();
  await httpInstance(service, echo);
  let given;
  const record = (url, init) => {
    given = init.headers;
    return fetch(url, init);
  };
  const send = (from, headers) => createFetch(from, { fetch: record })(`http://${service}/`, { headers });
  const own = Object.freeze({ 'Content-Type': 'a/b' });
  const pairs = Object.entries(own);
  const caller = ['quorate-caller', 'default/web'];
  await send(client, own);
  assert.deepEqual(given, Object.fromEntries([...pairs, caller]));
  await send(client, [...pairs, ['Quorate-Caller', 'other']]);
  assert.deepEqual(given, [...pairs, caller]);
  await send(client, undefined);
  assert.deepEqual(given, Object.fromEntries([caller]));
  for (const Kind of [Headers, UndiciHeaders, Map]) {
    const headers = new Kind(pairs);
    await send(client, headers);
    assert.deepEqual([given.constructor, given.get(caller[0]), headers.has(caller[0])], [Kind, caller[1], false]);
  }
  const unnamed = open();
  for (const headers of [own, undefined]) {
    await send(unnamed, headers);
    assert.equal(given, headers);
  }
});

test("a request's own baggage and trace headers are sent as they are", async () => {
  const [http, rpc] = [name(), name()];
  await httpInstance(http, echo);
  await grpcInstance(rpc, ({ metadata }, reply) => reply(null, JSON.stringify(metadata.getMap())));
  const headers = { baggage: 'a = 1 , not a member', tracestate: 'vendor=1' };
  const texts = [await unary(stub(rpc, null), 'get', headers)];
  for (const adapter of Object.values(adapters)) texts.push((await adapter()(`http://${http}/`, { headers })).text);
  for (const { baggage, tracestate } of texts.map((text) => JSON.parse(text))) {
    assert.deepEqual({ baggage, tracestate }, headers);
  }
});

/** A service that redirects `/STATUS` to itself and then to another host, and `/here` only to itself. */
async function redirecting() {
  const service = name();
  const outside = `http://127.0.0.1:${await listen(createServer(echo))}/`;
  await httpInstance(service, (incoming, response) => {
    const [, first, second] = incoming.url.split('/');
    if (first === 'echo') return echo(incoming, response);
    const location = { here: '/echo', loop: '/loop' }[first] ?? (second ? outside : `/${first}/again`);
    response.writeHead(Number(first) || 302, { location }).end();
  });
  return `http://${service}`;
}

test('added headers do not follow a redirect to another host', async (t) => {
  const origin = await redirecting();
  const both = [interceptors.redirect({ maxRedirections: 3 }), interceptor(client)];
  const senders = [async (url, init) => (await createFetch(client)(url, { ...init, duplex: 'half' })).json()];
  for (const order of [both, both.toReversed()]) {
    const dispatcher = new Agent().compose(order);
    t.after(() => dispatcher.destroy());
    senders.push(async (url, init) => (await request(url, { ...init, dispatcher })).body.json());
  }
  const headers = { 'x-own': 'kept', baggage: 'own=1' };
  const calls = senders.flatMap((send) =>
    ['GET', 'PUT', 'POST'].flatMap((method) =>
      [302, 303, 307].map((status) => () => send(`${origin}/${status}`, { method, headers })),
    ),
  );
  calls.push(() => senders[0](`${origin}/303`, { method: 'POST', headers, body: new Blob(['x']).stream() }));
  const admit = middleware(client, name());
  const port = await listen(
    createServer((incoming, response) =>
      admit(incoming, response, async () => {
        response.end(JSON.stringify(await Promise.all(calls.map((call) => call().catch(String)))));
      }),
    ),
  );
  const context = { baggage: 'lane=blue', traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'v=1' };
  for (const got of await (await fetch(`http://127.0.0.1:${port}/`, { headers: context })).json()) {
    const names = ['x-own', 'baggage', 'quorate-caller', 'traceparent', 'tracestate'];
    assert.deepEqual(
      names.map((header) => got[header]),
      ['kept', 'own=1', undefined, undefined, undefined],
    );
  }
});

test('fetch: redirects within an instance keep the added headers, and the rules of fetch', async () => {
  const origin = await redirecting();
  const send = createFetch(client);
  const response = await callContext({ lane: 'blue' }, () => send(`${origin}/here`));
  const { baggage, 'quorate-caller': caller } = await response.json();
  assert.deepEqual([response.redirected, baggage, caller], [true, 'lane=blue', 'default/web']);
  await assert.rejects(send(`${origin}/loop`), TypeError);
  await assert.rejects(
    send(`${origin}/307`, { method: 'PUT', body: new Blob(['x']).stream(), duplex: 'half' }),
    TypeError,
  );
  const text = await (await send(`${origin}/302`)).text();
  const integrity = `sha256-${createHash('sha256').update(text).digest('base64')}`;
  assert.doesNotMatch(await (await send(`${origin}/302`, { integrity })).text(), /quorate-caller/);
});
