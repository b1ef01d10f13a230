// A user's suite in the sandbox, which test_npm.py runs. Nothing here waits after a call of the sandbox.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { after, afterEach, beforeEach, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from 'quorate';
import { serve } from 'quorate/express';
import { startSandbox, startServer } from 'quorate-server';

const sandbox = await startSandbox();
const REAL = process.env.REAL_CLUSTER;
const client = new Client(`https://${REAL}`, {
  backupEndpoints: REAL,
  tlsCa: 'missing.pem',
  user: 'shop',
  passwordFile: 'missing',
  cacheDir: 'real-cache',
  staticInstances: { pricing: [{ address: REAL }] },
});
const unnamed = new Client();
const idle = new Client(process.env.QUORATE_ENDPOINTS);
await client.put('flags/color', 'red');
const flags = await client.config('flags');
export const closedFlags = await client.config('flags');
closedFlags.close();
await client.register('web', REAL);
const leadership = await client.election('scheduler', { ttlMs: '10m' }).campaign('me');
const leaked = [];

const addresses = async (service) => (await client.discover(service)).instances.map(({ address }) => address);

beforeEach(() => sandbox.checkpoint());
afterEach(() => sandbox.reset());
after(() => sandbox.stop());

test('every client sees a cut and its end, also under fake timers', async (t) => {
  t.mock.timers.enable();
  await client.discover('web');
  for (const [change, ...states] of [
    ['cut', 'disconnected', 'stale'],
    ['restore', 'connected', 'live'],
  ]) {
    await sandbox[change]();
    for (const each of [client, unnamed, idle]) {
      assert.deepEqual([each.connectionState, client.service('web').view.freshness.state], states);
    }
  }
  assert.equal(flags.freshness.state, 'live');
});

for (const endsCut of [false, true, false]) {
  test('a test gets the state of the import', async () => {
    assert.deepEqual([...flags.snapshot()].map(String), ['color,red']);
    assert.deepEqual(await Promise.all(['web', 'pricing', 'leaked'].map(addresses)), [[REAL], [], []]);
    assert.ok(leaked.every((guard) => guard.isLost) && !leadership.isLost);

    leaked.push(await client.tryLock('ledger'));
    await client.put('flags/color', 'blue');
    await client.put('flags/size', '9');
    await client.register('leaked', REAL);
    await sandbox.stub('pricing', REAL);
    if (!endsCut) return;
    await sandbox.cut();
    await assert.rejects(sandbox.takeAway('ledger'), /during a cut/);
  });
}

test('a checkpoint keeps a web server that has only begun to register', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  const serving = await serve(server, client, 'storefront', { check: () => delay(200, true) });
  t.after(() => new Promise((closed) => server.close(closed)));
  await sandbox.checkpoint();
  const { address } = await serving.registered;
  await sandbox.reset();
  assert.deepEqual(await addresses('storefront'), [address]);
});

test('a stub replaces the last in each namespace', async () => {
  for (const port of [1, 2]) {
    await sandbox.stub('pricing', port);
    for (const [namespace, each] of Object.entries({ default: client, shop: unnamed })) {
      const { view } = each.service('pricing');
      assert.deepEqual([view.namespace, view.instances.length], [namespace, 1]);
      assert.equal(each.pick('pricing').address, `127.0.0.1:${port}`);
    }
  }
});

test('each kind of guard is taken away', async (t) => {
  for (const guard of [
    await client.lock('lock'),
    await client.lock('reader', { shared: true }),
    await client.semaphore('permit', 2),
    await client.election('leader').campaign('me'),
  ]) {
    const onLost = t.mock.fn();
    const { signal } = guard.on('lost', onLost);
    assert.ok(!signal.aborted);
    await sandbox.takeAway(guard.name);
    assert.deepEqual([guard.isLost, signal.aborted, onLost.mock.callCount()], [true, true, 1]);
  }
});

test('a guard that nobody holds is an error', async () => {
  await (await client.lock('released')).unlock();
  const { timeoutMs } = sandbox;
  sandbox.timeoutMs = 1;
  await assert.rejects(sandbox.takeAway('released'), /named 'released'/);
  sandbox.timeoutMs = timeoutMs;
});

test('a schedule runs when it is fired', async () => {
  const [stop, times] = [new AbortController(), []];
  const job = ({ scheduled }) => {
    if (times.push(scheduled) === 3) throw new RangeError('intended');
  };
  const running = client.schedule('yearly', '0 0 1 1 *').run(job, { signal: stop.signal });
  const newYear = (later) => new Date(Date.UTC(new Date().getUTCFullYear() + later));
  assert.deepEqual([await sandbox.fire('yearly'), await sandbox.fire('yearly')], [newYear(1), newYear(2)]);
  await assert.rejects(sandbox.fire('yearly', newYear(5)), /RangeError: intended/);
  assert.deepEqual(times, [1, 2, 5].map(newYear));
  stop.abort();
  await running;
});

test('a partition is taken with its checkpoint, and given back with another', async () => {
  const group = client.partitions('collectors', { count: 2 });
  const running = group.run(async (partition) => {
    await partition.waitStopping();
    await partition.save(`${partition.checkpoint ?? ''}+`);
  });
  await sandbox.give('collectors', 1);
  assert.equal(String(await sandbox.take('collectors', 1)), '+');
  await sandbox.give('collectors', '1');
  assert.equal(String(await sandbox.take('collectors', '1')), '++');
  await sandbox.give('collectors', 1, 'line 7');
  assert.equal(String(await sandbox.take('collectors', 1)), 'line 7+');
  await assert.rejects(sandbox.take('collectors', 2));
  group.stop();
  await running;
});

test('a group that outlives a reset gets its partitions back, without the checkpoints of the test', async () => {
  const [group, started] = [client.partitions('shards', { count: 2 }), []];
  const running = group.run(async (partition) => {
    started.push(partition);
    await partition.waitStopping();
  });
  const starts = async (count) => {
    while (started.length < count) await delay(5);
    return started.at(-1);
  };
  await starts(2);
  await sandbox.checkpoint();
  await sandbox.take('shards', 0);
  await sandbox.give('shards', 0, 'of the test');
  const given = await starts(3);
  await sandbox.takeAway('0');
  assert.ok(given.isLost);
  await starts(4);
  await sandbox.take('shards', 1);
  await sandbox.reset();
  while (started.filter(({ stopping }) => !stopping).length < 2) await delay(5);
  assert.ok(started.slice(4).every(({ checkpoint }) => checkpoint === null));
  group.stop();
  await running;
});

test('a drain skips delays, and reports dead letters', async () => {
  const [mails, sent, stop] = [client.queue('mails'), [], new AbortController()];
  const send = (claim) => (`${claim.value}` === 'bad' ? claim.reject('no address') : sent.push(`${claim.value}`));
  const running = mails.run(send, { signal: stop.signal });
  await mails.putAll(['now', { value: 'tomorrow', delayMs: 86_400_000 }]);
  await sandbox.drain('mails');
  assert.deepEqual(sent.sort(), ['now', 'tomorrow']);
  await mails.put('bad');
  await assert.rejects(sandbox.drain('mails'), /has failed: no address/);
  stop.abort();
  await running;
});

test('a throwaway server stays separate', async () => {
  const server = await startServer();
  const other = new Client(server.endpoint);
  assert.equal(await other.get('flags/color'), null);
  await other.register('web', REAL);
  await other.close();
  await server.stop();
});

test('a document is published, and a reset forgets or restores it', async () => {
  await sandbox.publish('shop/kept.yaml', 'limit: 1');
  await sandbox.checkpoint();
  const config = await client.config('shop/kept.yaml', { document: true });
  await sandbox.publish('shop/kept.yaml', 'limit: 2');
  assert.equal(String(config.get('limit')), '2');
  await sandbox.publish('.env', 'A=1');
  await assert.rejects(sandbox.publish('.env', 'A 1'), /line 1/);
  await sandbox.reset();
  assert.equal(String(config.get('limit')), '1');
  await assert.rejects(client.config('.env', { document: true }), { code: 'not_found' });
  config.close();
});
