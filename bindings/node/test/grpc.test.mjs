// Traffic policies on gRPC channels and servers.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import { callContext, currentLane, Pick } from 'quorate';
import { serverInterceptor } from 'quorate/grpc';
import { Attempts } from '../dist/adapters/attempts.js';
import { apply, certificate, client, grpcInstance, stub, unary, versions } from './governance.mjs';
import { name, until } from './server.mjs';

const { CANCELLED, DEADLINE_EXCEEDED, INTERNAL, PERMISSION_DENIED, RESOURCE_EXHAUSTED, UNAVAILABLE } = grpc.status;
const replying = (text) => (_, reply) => reply(null, text);

/** Calls until every instance has responded, so that the channel has all its connections. */
async function warm(shop, instances) {
  const seen = new Set();
  await until(async () => seen.add(await unary(shop, 'report')).size === instances);
}

test('the resolver alone obeys routes, lanes and the timeout, and names the caller', async () => {
  const service = name();
  for (const version of ['1', '2']) await grpcInstance(service, replying(version), { version });
  const blue = ({ metadata }, reply) => reply(null, `blue for ${metadata.get('quorate-caller')}`);
  await grpcInstance(service, { get: blue, report() {} }, { version: '1', metadata: { lane: 'blue' } });
  const reports = { name: 'reports', match: { path: { exact: '/test.Shop/Report' } }, to: [{ subset: 'canary' }] };
  await apply(service, { ...versions(reports), lanes: { label: 'lane' } });
  const shop = stub(service, null);
  for (let round = 0; round < 5; round++) {
    assert.deepEqual([await unary(shop), await unary(shop, 'report')], ['1', '2']);
    assert.equal(await unary(shop, 'get', { baggage: 'lane=blue' }), 'blue for default/web');
  }
  await apply(service, { lanes: { label: 'lane' }, call: { timeout: '100ms' } });
  await assert.rejects(unary(shop, 'report', { baggage: 'lane=blue' }), { code: DEADLINE_EXCEEDED });
});

test('an instance without a connection is passed over, but only within the subset', async () => {
  const service = name();
  await grpcInstance(service, replying('stable'), { version: '1' });
  for (const version of ['1', '2']) (await grpcInstance(service, replying('dead'), { version })).served.forceShutdown();
  const beta = { name: 'beta', match: { labels: { group: ['beta'] } }, to: [{ subset: 'canary' }] };
  await apply(service, { ...versions(beta), call: { attempts: 1 } });
  const shop = stub(service);
  for (let round = 0; round < 10; round++) assert.equal(await unary(shop), 'stable');
  const calling = callContext({ labels: { group: 'beta' } }, () => unary(shop));
  await assert.rejects(calling, { code: UNAVAILABLE, details: /no instance can be reached/ });
});

test('a call that waits for readiness proceeds when the policy is corrected', async () => {
  const service = name();
  await grpcInstance(service, replying('canary'), { version: '2' });
  await apply(service, versions());
  const shop = stub(service);
  await assert.rejects(unary(shop), { code: UNAVAILABLE, details: /stable/ });
  const waiting = new Promise((resolve) => {
    shop.get('request', new grpc.Metadata({ waitForReady: true }), (error, reply) => resolve(error ?? reply));
  });
  await apply(service, { call: { attempts: 1 } });
  assert.equal(await waiting, 'canary');
});

test('idempotent calls are retried with their request, unless they stream it or a response has begun', async () => {
  const service = name();
  let requests = [];
  const failure = { code: UNAVAILABLE };
  for (const id of ['a', 'b']) {
    await grpcInstance(service, {
      report: replying(id),
      get: ({ request }, reply) => (requests.push(request) === 1 ? reply(failure) : reply(null, 'second')),
      upload: (call, reply) => call.on('data', (request) => requests.push(request)).on('end', () => reply(failure)),
      list(call) {
        if (requests.push(call.request) === 1) call.emit('error', failure);
        else call.write('item', () => call.emit('error', failure));
      },
    });
  }
  const [plain, shop] = [stub(service), stub(service, { idempotent: true })];
  for (const one of [plain, shop]) await warm(one, 2);
  await assert.rejects(unary(plain), failure);
  requests = [];
  assert.equal(await unary(shop), 'second');
  assert.deepEqual(requests.splice(0), ['request', 'request']);

  const [{ code }] = await new Promise((resolve) => shop.upload((...result) => resolve(result)).end('part'));
  assert.deepEqual([code, requests.splice(0)], [UNAVAILABLE, ['part']]);

  const list = async () => {
    const items = [];
    const stream = shop.list('all').on('data', (item) => items.push(item));
    await once(stream, 'error');
    return items;
  };
  assert.deepEqual([await list(), requests.length], [['item'], 2]);
  assert.deepEqual([await list(), requests.length], [['item'], 3]);
});

test('a call that no other instance can do better is not retried', async () => {
  const service = name();
  const metadata = new grpc.Metadata();
  metadata.set('grpc-retry-pushback-ms', '-1');
  const failures = [
    { code: UNAVAILABLE, metadata },
    { code: grpc.status.RESOURCE_EXHAUSTED, details: 'Received message larger than max (9 vs 8)' },
  ];
  let runs = 0;
  for (const id of ['a', 'b']) {
    await grpcInstance(service, { report: replying(id), get: (_, reply) => reply(failures[runs++]) });
  }
  const shop = stub(service, { idempotent: true });
  await warm(shop, 2);
  for (const [index, { code }] of failures.entries()) {
    await assert.rejects(unary(shop), { code });
    assert.equal(runs, index + 1);
  }
});

test("try_timeout is retried, and the caller's deadline is not", async () => {
  const service = name();
  for (const id of ['a', 'b']) await grpcInstance(service, { report: replying(id), get() {} });
  const shop = stub(service, { idempotent: true });
  await warm(shop, 2);
  await apply(service, { call: { try_timeout: '100ms', attempts: 2 } });
  const { picks } = client.metrics();
  await assert.rejects(unary(shop), { code: DEADLINE_EXCEEDED, details: /try_timeout/ });
  assert.equal(client.metrics().picks, picks + 2);
  await apply(service, { call: { try_timeout: '10m', attempts: 2 } });
  await assert.rejects(unary(shop, 'get', {}, { deadline: Date.now() + 100 }), { code: DEADLINE_EXCEEDED });
  assert.ok(client.metrics().picks <= picks + 3);
});

test('a callback runs in the context of its own call, not of the call that opened the connection', async () => {
  const service = name();
  await grpcInstance(service, replying(''));
  const shop = stub(service);
  const lanes = ['blue', 'red', null];
  const inCallback = () => new Promise((resolve) => shop.get('request', () => resolve(currentLane())));
  assert.deepEqual(await Promise.all(lanes.map((lane) => callContext({ lane }, inCallback))), lanes);
});

test('the server interceptor denies, limits, and counts a cancelled call until its handler responds', async () => {
  const service = name();
  const arrivals = new EventTarget();
  const labels = ({ metadata }) => JSON.parse(metadata.get('x-labels')[0] ?? '{}');
  const handlers = {
    get: replying('fine'),
    report: (...detail) => arrivals.dispatchEvent(new CustomEvent('call', { detail })),
  };
  await grpcInstance(service, handlers, { interceptors: [serverInterceptor(client, grpc, service, { labels })] });
  const shop = stub(service);
  await apply(service, { callers: { verified: false, deny: ['web'] } });
  await assert.rejects(unary(shop), { code: PERMISSION_DENIED });

  const hourly = { name: 'hourly', rate: '1/h', burst: 1, match: { labels: { user: ['7'] } } };
  await apply(service, { limits: [{ name: 'busy', concurrency: 1 }, hourly] });
  const user = { 'x-labels': '{"user": 7}' };
  assert.equal(await unary(shop, 'get', user), 'fine');
  const limited = await unary(shop, 'get', user).catch((error) => error);
  assert.equal(limited.code, RESOURCE_EXHAUSTED);
  assert.ok(Number(limited.metadata.get('grpc-retry-pushback-ms')) > 3_000_000);
  await assert.rejects(unary(shop, 'get', { 'x-labels': 'not JSON' }), { code: INTERNAL });

  const arrived = once(arrivals, 'call');
  const hanging = shop.report('request', (error) => assert.equal(error.code, CANCELLED));
  const [call, reply] = (await arrived)[0].detail;
  hanging.cancel();
  await once(call, 'cancelled');
  await assert.rejects(unary(shop), { code: RESOURCE_EXHAUSTED });
  reply(null, 'too late');
  await until(() => unary(shop).catch(() => false));
});

test('a refusal by a limit per header is not retried', async () => {
  const service = name();
  let arrivals = 0;
  const interceptors = [serverInterceptor(client, grpc, service, { labels: () => ({ arrival: ++arrivals }) })];
  for (const id of ['a', 'b']) await grpcInstance(service, replying(id), { interceptors });
  const shop = stub(service, { idempotent: true });
  await warm(shop, 2);
  await apply(service, { limits: [{ name: 'fair', rate: '1/h', burst: 1, per: 'headers.x-user' }] });
  arrivals = 0;
  for (const user of ['ann', 'bob']) await unary(shop, 'get', { 'x-user': user });
  await assert.rejects(unary(shop, 'get', { 'x-user': 'ann' }), { code: RESOURCE_EXHAUSTED });
  assert.equal(arrivals, 3);
});

test('a status that passes a refusal on is marked', async () => {
  const [service, behind] = [name(), name()];
  const admitting = (one) => ({ interceptors: [serverInterceptor(client, grpc, one)] });
  await grpcInstance(behind, replying('fine'), admitting(behind));
  await apply(behind, { callers: { verified: false, deny: ['web'] } });
  const downstream = stub(behind);
  const handlers = {
    get: ({ metadata }, reply) => unary(downstream).catch(() => reply({ code: Number(metadata.get('x-code')) })),
    report: (_, reply) => reply({ code: PERMISSION_DENIED }),
  };
  await grpcInstance(service, handlers, admitting(service));
  const shop = stub(service);
  const marks = (rpc, code) =>
    unary(shop, rpc, { 'x-code': String(code) }).catch(({ metadata }) => metadata.get('quorate-refused'));
  assert.deepEqual(await marks('get', PERMISSION_DENIED), ['denied']);
  assert.deepEqual(await marks('get', INTERNAL), []);
  for (const service of [downstream, shop]) {
    const { metadata } = await unary(service, 'get', { 'x-code': String(PERMISSION_DENIED) }).catch((error) => error);
    assert.deepEqual(metadata.get('endpoint-load-metrics-bin'), [Buffer.from('\x42\x11\x0a\x0fquorate.refused')]);
  }
  assert.deepEqual(await marks('report', PERMISSION_DENIED), []);
});

test('under mutual TLS, the certificate names the caller', async () => {
  const service = name();
  const own = certificate(`DNS:${service}`);
  const [web, crawler] = ['web', 'crawler'].map((one) => certificate(`URI:spiffe://quorate/ns/default/service/${one}`));
  const pairs = [{ private_key: own.key, cert_chain: own.cert }];
  const credentials = grpc.ServerCredentials.createSsl(Buffer.concat([web.cert, crawler.cert]), pairs, true);
  await grpcInstance(service, replying('fine'), {
    credentials,
    interceptors: [serverInterceptor(client, grpc, service)],
  });
  await apply(service, { callers: { allow: ['web'], verified: true } });
  const as = ({ key, cert }) => unary(stub(service, {}, grpc.credentials.createSsl(own.cert, key, cert)));
  assert.equal(await as(web), 'fine');
  await assert.rejects(as(crawler), { code: PERMISSION_DENIED, details: /crawler/ });
});

test('a call on an empty route picks once', async (t) => {
  const service = name();
  await grpcInstance(service, replying('canary'), { version: '2' });
  await apply(service, versions());
  for (const shop of [stub(service, null), stub(service)]) {
    await new Promise((resolve) => shop.waitForReady(Number.POSITIVE_INFINITY, resolve));
    const { mock } = t.mock.method(Attempts.prototype, 'pick');
    await assert.rejects(unary(shop), { code: UNAVAILABLE, details: /stable/ });
    assert.equal(mock.callCount(), 1);
    mock.restore();
  }
});

test("the caller's deadline on a running stream is no failure", async (t) => {
  const service = name();
  await grpcInstance(service, { list: (call) => call.write('item') });
  const [shop, { mock }] = [stub(service), t.mock.method(Pick.prototype, 'finish')];
  let items = 0;
  while (items === 0) {
    const stream = shop.list('all', { deadline: Date.now() + 100 }).on('data', () => items++);
    await once(stream, 'error');
  }
  assert.equal(mock.calls.at(-1).arguments[0].outcome, 'cancelled');
});
