// Tests of the storefront, without the other services.
import assert from 'node:assert/strict';
import { after, afterEach, beforeEach, test } from 'node:test';
import { Client } from 'quorate';
import { startSandbox } from 'quorate-server';

process.env.ADDRESS = '127.0.0.1:0';
const sandbox = await startSandbox();
const { server } = await import('./storefront.mjs');
const post = (path) => fetch(`http://127.0.0.1:${server.address().port}${path}`, { method: 'POST' });

// The port must not keep the process alive after the tests.
server.unref();
beforeEach(() => sandbox.checkpoint());
afterEach(() => sandbox.reset());
after(() => sandbox.stop());

test('passes an order on, also during an outage', async () => {
  await sandbox.stub('orders', (_request, response) => response.end('{"total": 8}'));
  await sandbox.cut();
  assert.deepEqual(await (await post('/orders')).json(), { total: 8 });
});

test('publishes an offer after an outage', async () => {
  await sandbox.stub('pricing', (_request, response) => response.end('{"total": 8}'));
  await sandbox.cut();
  await sandbox.restore();
  assert.equal((await post('/offer')).status, 204);
});

test('publishes no offer without the lock', async () => {
  await sandbox.stub('pricing', async (_request, response) => {
    await sandbox.takeAway('publishing-offer');
    response.end('{"total": 8}');
  });
  assert.equal((await post('/offer')).status, 409);
  assert.equal(await new Client().get('offer'), null);
});
