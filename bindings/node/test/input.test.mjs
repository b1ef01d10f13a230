// Arguments as people type them, and the environment variables.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Client } from 'quorate';
import { name, SOON, server } from './server.mjs';

const { address } = await server();

function open(servers, options) {
  const client = new Client(servers, { requestTimeoutMs: SOON, ...options });
  after(() => client.close());
  return client;
}

test('a time may be text', async () => {
  const client = open(address, { connectTimeoutMs: '30s' });
  for (const ttlMs of ['1m30s', '90000']) {
    assert.equal((await client.lease(ttlMs)).ttlMs, 90_000);
    const service = name();
    await client.register(service, '127.0.0.1:1', Object.freeze({ ttlMs }));
    assert.equal((await client.discover(service, { timeoutMs: ttlMs })).instances[0].ttlMs, 90_000);
  }
  await assert.rejects(client.lock(name(), { ttlMs: '1m30' }), {
    code: 'invalid_argument',
    message: /ttlMs "1m30".*no unit/,
  });
});

test('a weight and a switch may be text, and a hash a number', async () => {
  const [client, service] = [open(address, { majority: 'Yes' }), name()];
  await client.register(service, '127.0.0.1:1', { weight: ' 300' });
  assert.equal((await client.discover(service)).instances[0].weight, 300);
  assert.equal(client.pick(service, { hash: 42 }).address, '127.0.0.1:1');
  assert.throws(() => open(address, { majority: 'perhaps' }), /majority/);
  assert.throws(() => open({ endpoints: address }), /first argument/);
});

test('balancer settings may be text', () => {
  open(address, { balancer: { panic_threshold: '30%', outlier_enabled: 'false', breaker_jitter: 0.5 } });
  assert.throws(() => open(address, { balancer: { breaker_backoff_ms: '2d' } }), /got 172800000/);
});

test('the environment counts only without servers', async (t) => {
  t.after(() => {
    delete process.env.QUORATE_ENDPOINTS;
    delete process.env.QUORATE_NAMESPACE;
  });
  process.env.QUORATE_ENDPOINTS = `${address}, http://${address},`;
  process.env.QUORATE_NAMESPACE = 'from-environment';
  assert.equal((await open().discover('web')).namespace, 'from-environment');
  process.env.QUORATE_ENDPOINTS = 'not an address';
  assert.equal((await open(`${address},${address}`).discover('web')).namespace, 'default');
});
