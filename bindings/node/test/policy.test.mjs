// Traffic policies in the client and in the HTTP adapters. The conformance scenarios cover the routing itself.
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { callContext, currentBaggage, currentLane, laneOf, withLane } from 'quorate';
import { createFetch } from 'quorate/fetch';
import { adapters, apply, client, httpInstance, open, register, versions } from './governance.mjs';
import { name, until, within } from './server.mjs';

const facts = (pick) => {
  pick.report('ok');
  const { route, subset, lane, fallback, timeoutMs, tryTimeoutMs, attempts, retryOn } = pick;
  return [route, subset, lane, fallback, timeoutMs, tryTimeoutMs, attempts, retryOn];
};

test('a pick keeps its facts after its report and after a change of policy', async () => {
  const service = name();
  await register(service, 1, { version: '1' });
  assert.deepEqual(facts(client.pick(service)), Array(8).fill(null));
  const call = { timeout: '2s', try_timeout: '800ms', attempts: 2, retry_on: ['connect_fail'] };
  const beta = { name: 'beta', match: { labels: { user: ['7'] } }, to: [{ subset: 'canary' }], else: 'stable', call };
  await apply(service, versions(beta));
  const picks = [client.pick(service, { labels: { user: 7 } }), client.service(service).pick({ labels: { user: 7n } })];
  assert.deepEqual(facts(client.pick(service)).slice(0, 4), ['main', 'stable', null, null]);
  await apply(service, versions());
  assert.equal(facts(client.pick(service, { labels: { user: 7 } }))[0], 'main');
  for (const pick of picks)
    assert.deepEqual(facts(pick), ['beta', 'stable', null, 'else', 2000, 800, 2, ['connect_fail']]);
  assert.throws(() => picks[0].retryOn.push('fail'), TypeError);
});

test('labels that would be lost are rejected', async () => {
  for (const labels of [new Map([['user', '7']]), ['user'], 'user=7', Promise.resolve({}), { user: {} }]) {
    assert.throws(() => client.pick('shop', { labels }), { code: 'invalid_argument' });
    await assert.rejects(client.admit('shop', { labels }), { code: 'invalid_argument' });
  }
});

test('an admission holds its place until it is disposed of, once', async () => {
  const service = name();
  await apply(service, {
    limits: [{ name: 'busy', concurrency: 1 }],
    callers: { verified: false, deny: ['crawler'], mode: 'audit' },
  });
  // A new client has to wait for the policy.
  const provider = open();
  const first = await provider.admit(service, { caller: 'crawler' });
  assert.equal(first.audited, true);
  await assert.rejects(
    provider.admit(service),
    (error) => error.code === 'resource_exhausted' && error.retryAfterMs >= 0,
  );
  first[Symbol.dispose]();
  const second = await provider.admit(service);
  first.release();
  await assert.rejects(provider.admit(service), { code: 'resource_exhausted' });
  second.release();
  await assert.rejects(provider.admit(service, { signal: AbortSignal.abort() }), { code: 'cancelled' });
});

test('contexts nest', async () => {
  assert.equal(laneOf(withLane('k=v,lane=red', 'a b')), 'a b');
  assert.equal(withLane('k=v,lane=red', null), 'k=v');
  await callContext({ lane: 'blue', baggage: 'k=v' }, async () => {
    await new Promise(setImmediate);
    assert.equal(callContext({ labels: { user: 7 } }, currentLane), 'blue');
    assert.equal(callContext({ lane: 'red' }, currentLane), 'red');
    assert.equal(callContext({ lane: null, baggage: 'k=w' }, currentBaggage), 'k=w');
  });
  assert.deepEqual([currentBaggage(), currentLane()], ['', null]);
});

/** A service whose instances share a handler. `ports` lists the instance of each request. */
async function counted(policy, handler, instances = 3) {
  const service = name();
  const ports = [];
  const count = (request, response) => {
    ports.push(request.socket.localPort);
    handler(response);
  };
  for (let made = 0; made < instances; made++) await httpInstance(service, count, { version: '1' });
  await apply(service, policy);
  return { service, url: `http://${service}/`, ports };
}

const broken = (response) => response.writeHead(500).end();

for (const [way, adapter] of Object.entries(adapters)) {
  const call = adapter();

  test(`${way}: routes see the method, the path and the labels`, async () => {
    const service = name();
    for (const version of ['1', '2']) await httpInstance(service, (_, response) => response.end(version), { version });
    const to = [{ subset: 'canary' }];
    const reports = { name: 'reports', match: { method: ['POST'], path: { prefix: '/reports' } }, to };
    await apply(service, versions(reports, { name: 'beta', match: { labels: { group: ['beta'] } }, to }));
    const version = async (path, init, send = call) => (await send(`http://${service}${path}`, init)).text;
    assert.equal(await version('/reports?year=1', { method: 'POST' }), '2');
    assert.equal(await version('/reports'), '1');
    assert.equal(await callContext({ labels: { group: 'beta' } }, () => version('/')), '2');
    const labelled = adapter({ labels: (request) => ({ group: request.header('x-group') }) });
    assert.equal(await version('/', { headers: { 'X-Group': 'beta' } }, labelled), '2');
    assert.equal(await version('/', {}, labelled), '1');
  });

  test(`${way}: a service gets the caller's name and the merged baggage, and another host does not`, async () => {
    const service = name();
    const port = await httpInstance(service, ({ headers }, response) => response.end(JSON.stringify(headers)));
    const seen = (host, headers) =>
      callContext({ lane: 'blue' }, async () => JSON.parse((await call(`http://${host}/`, { headers })).text));
    const own = { Baggage: 'k=v', 'Quorate-Caller': 'other', 'x-own': 'kept' };
    const forms = [own, new Headers(own), way === 'undici' ? Object.entries(own).flat() : Object.entries(own)];
    for (const form of way === 'axios' ? [own] : forms) {
      const headers = await seen(service, form);
      assert.deepEqual(headers.baggage.split(',').sort(), ['k=v', 'lane=blue']);
      assert.deepEqual([headers['quorate-caller'], headers['x-own']], ['default/web', 'kept']);
    }
    const direct = await seen(`127.0.0.1:${port}`);
    assert.deepEqual([direct.baggage, direct['quorate-caller']], [undefined, undefined]);
  });

  test(`${way}: the policy's attempts override the code's, and stay in the subset`, async () => {
    const { service, url, ports } = await counted({ ...versions(), call: { attempts: 2 } }, broken);
    await httpInstance(service, (_, response) => response.end(), { version: '2' });
    assert.equal((await adapter({ retries: 0 })(url)).status, 500);
    assert.equal(new Set(ports).size, 2);
    assert.equal(ports.length, 2);
  });

  test(`${way}: only listed outcomes are retried, and no stream is sent twice`, async () => {
    const { service, url, ports } = await counted({ call: { attempts: 2, retry_on: ['overloaded'] } }, broken);
    await call(url);
    assert.equal(ports.length, 1);
    await apply(service, { call: { attempts: 2, retry_on: ['fail'] } });
    await call(url, { method: 'PUT', body: Readable.from([Buffer.from('once')]) });
    assert.equal(ports.length, 2);
    await call(url, { method: 'PUT', body: 'twice' });
    assert.equal(ports.length, 4);
  });

  test(`${way}: try_timeout moves on to another instance`, async () => {
    const { url } = await counted({ call: { try_timeout: '50ms', attempts: 3, retry_on: ['timeout'] } }, () => {});
    const { picks } = client.metrics();
    await assert.rejects(call(url), { name: 'TimeoutError', message: /try_timeout of 50 ms/ });
    assert.equal(client.metrics().picks, picks + 3);
  });

  test(`${way}: timeout ends all attempts, and the body`, async () => {
    const policy = { call: { timeout: '200ms', retry_on: ['timeout'] } };
    const expected = { name: 'TimeoutError', message: /policy's timeout of 200 ms/ };
    const silent = await counted(policy, () => {});
    await assert.rejects(call(silent.url), expected);
    assert.ok(silent.ports.length <= 1);
    const endless = await counted(policy, (response) => response.write('never complete'), 1);
    await assert.rejects(call(endless.url, { signal: AbortSignal.timeout(600_000) }), expected);
  });

  test(`${way}: the caller's signal narrows the policy's timeout, and is final`, async () => {
    const policy = { call: { timeout: '10m', try_timeout: '5m', retry_on: ['timeout'] } };
    const { url, ports } = await counted(policy, () => globalThis.gc?.());
    const expected = way === 'axios' ? { code: 'ERR_CANCELED' } : { name: 'TimeoutError', message: /aborted/ };
    await assert.rejects(call(url, { signal: AbortSignal.timeout(200) }), expected);
    assert.ok(ports.length <= 1);
  });
}

test("the policy's timeout starts at the first pick", async (t) => {
  const { url } = await counted(
    { call: { timeout: '10m' } },
    (response) => setTimeout(() => response.end('fine'), 20),
    1,
  );
  const now = performance.now.bind(performance);
  let skipped = 0;
  t.mock.method(performance, 'now', () => now() + skipped);
  for (const adapter of Object.values(adapters)) {
    // An hour passes between the request and its pick, as if discovery were slow.
    const labels = () => {
      skipped += 3_600_000;
    };
    assert.equal((await adapter({ labels })(url)).text, 'fine');
  }
});

for (const [way, adapter] of Object.entries(adapters)) {
  test(`${way}: the policy's hash key keeps a user at the instance of a pick by that key`, async () => {
    const { service, url, ports } = await counted({ balance: { hash: 'headers.X-User' } }, (response) =>
      response.end(),
    );
    const call = adapter();
    for (let user = 0; user < 12; user++) {
      await call(url, { headers: { 'x-user': `user-${user}` } });
      const pick = client.pick(service, { hash: `user-${user}` });
      pick.report('ok');
      assert.equal(`127.0.0.1:${ports.at(-1)}`, pick.address);
    }
  });
}

for (const [kind, adapter] of Object.entries(adapters)) {
  test(`${kind}: a policy that arrives during the first attempt routes the retry by the whole request`, async () => {
    const service = name();
    const match = { method: ['PUT'], path: { prefix: '/new' }, headers: { 'x-group': ['beta'] } };
    await httpInstance(service, async (_, response) => {
      for (const version of ['1', '2']) await httpInstance(service, (_, other) => other.end(version), { version });
      await apply(service, versions({ name: 'new', match, to: [{ subset: 'canary' }] }));
      response.writeHead(500).end();
    });
    const response = await adapter()(`http://${service}/new`, { method: 'PUT', headers: { 'x-group': 'beta' } });
    assert.equal(response.text, '2');
  });
}

test('fetch: calls under a timeout leave nothing on a signal that they share, which still aborts a body', async () => {
  const service = name();
  await httpInstance(service, ({ url }, response) => (url === '/endless' ? response.write('.') : response.end()));
  await apply(service, { call: { try_timeout: '60s' } });
  const [send, shutdown] = [createFetch(client), new AbortController()];
  const { signal } = shutdown;
  for (let count = 0; count < 20; count++) await (await send(`http://${service}/`, { signal })).text();
  const sets = () => Object.getOwnPropertySymbols(signal).filter((key) => signal[key]?.size > 0 && signal[key].add);
  await until(() => {
    globalThis.gc();
    return getEventListeners(signal, 'abort').length + sets().length === 0;
  });

  const reading = (await send(`http://${service}/endless`, { signal })).text();
  for (let count = 0; count < 3; count++) await nextTurn().then(() => globalThis.gc());
  shutdown.abort(new Error('shutting down'));
  await assert.rejects(within(reading), /shutting down|aborted/);
});

test('fetch: a signal whose listener refers to the response is collected with it', async () => {
  const service = name();
  await httpInstance(service, (_, response) => response.end('.'));
  await apply(service, { call: { try_timeout: '60s' } });
  const call = async () => {
    const { signal } = new AbortController();
    const response = await createFetch(client)(`http://${service}/`, { signal });
    signal.addEventListener('abort', () => response.body.cancel());
    await response.text();
    return new WeakRef(signal);
  };
  const first = await call();
  // A connection may keep its latest request.
  await call();
  await until(() => {
    globalThis.gc();
    return first.deref() === undefined;
  });
});
