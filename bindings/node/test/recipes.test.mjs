// What only Node.js has of queues, barriers and scheduled runs: callbacks, disposal, iteration, signals and exit.
// tests/conformance covers the behaviour that all SDKs share.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { CancelledError, Client, InvalidArgumentError, LockLostError, TimeoutError } from 'quorate';
import { name, Program, SOON, server, within } from './server.mjs';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

const failure = new Error('intended');
const fail = async () => {
  throw failure;
};

async function queueWith(...items) {
  const queue = client.queue(name());
  for (const item of items) await queue.put(item);
  return queue;
}

async function counts(queue) {
  const { ready, claimed } = await queue.status();
  return { ready, claimed };
}

test('process acknowledges on success and releases on an exception', async () => {
  const queue = await queueWith('a');
  await assert.rejects(queue.process(fail), failure);
  assert.deepEqual(await counts(queue), { ready: 1, claimed: 0 });
  const seen = await queue.process(async ({ value, name, deliveries }) => [value, name, deliveries]);
  assert.deepEqual(seen, [Buffer.from('a'), null, 2]);
  assert.deepEqual(await counts(queue), { ready: 0, claimed: 0 });
});

test('a handler may end its claim itself', async () => {
  const queue = await queueWith('a');
  await queue.process((claim) => claim.release());
  assert.deepEqual(await counts(queue), { ready: 1, claimed: 0 });
  await queue.process((claim) => claim.ack());
  assert.deepEqual(await counts(queue), { ready: 0, claimed: 0 });
});

test("a lost claim aborts its signal and fails process, but does not hide the handler's error", async () => {
  const queue = await queueWith('a');
  const lose = async (claim) => {
    const aborted = once(claim.signal, 'abort');
    await queue.remove(claim.id);
    await within(aborted);
  };
  await assert.rejects(queue.process(lose), LockLostError);
  await queue.put('b');
  await assert.rejects(within(queue.process((claim) => lose(claim).then(fail))), failure);
});

test('disposal releases a claim unless it was acknowledged', async () => {
  const queue = await queueWith('a');
  const released = await queue.claim();
  await released[Symbol.asyncDispose]();
  await assert.rejects(released.ack(), LockLostError);
  const claim = await queue.claim({ timeoutMs: 0 });
  await claim.ack();
  await claim[Symbol.asyncDispose]();
  assert.deepEqual(await counts(queue), { ready: 0, claimed: 0 });
});

test('claims releases what an iteration leaves open, and ends with its client', async () => {
  const { name: jobs } = await queueWith('a', 'b');
  const own = new Client(address);
  const seen = [];
  for await (const claim of own.queue(jobs).claims()) {
    seen.push(`${claim.value}${claim.deliveries}`);
    if (seen.length === 2) await claim.ack();
    if (seen.length === 3) break;
  }
  assert.deepEqual(seen, ['a1', 'a2', 'b1']);
  assert.deepEqual(await counts(client.queue(jobs)), { ready: 1, claimed: 0 });

  const end = own.queue(name()).claims().next();
  await own.close();
  assert.equal((await within(end)).done, true);
});

test('an abort after the grant but before its delivery does not count as a delivery', async () => {
  const queue = await queueWith('a');
  const abort = new AbortController();
  const claiming = queue.claim({ signal: abort.signal });
  // Blocks the event loop until another process sees the claim.
  const observer = `
    const queue = new (require('quorate').Client)(process.argv[1]).queue(process.argv[2]);
    (async () => { while ((await queue.status()).claimed === 0); })();`;
  execFileSync(process.execPath, ['--eval', observer, address, queue.name], {
    cwd: import.meta.dirname,
    timeout: SOON,
  });
  abort.abort();
  await assert.rejects(claiming, CancelledError);
  assert.equal(await within(queue.process((claim) => claim.deliveries)), 1);
});

test('an ack with an aborted signal releases the item', async () => {
  const queue = await queueWith('a');
  await assert.rejects((await queue.claim()).ack({ signal: AbortSignal.abort() }), CancelledError);
  assert.equal(await within(queue.process((claim) => claim.deliveries)), 2);
});

test('a waiting consumer keeps the process alive; a held claim does not, and comes back', async () => {
  const queue = await queueWith();
  const program = new Program(
    `import { Client } from 'quorate';
    const claim = await new Client(process.argv[1]).queue(process.argv[2]).claim();
    claim.on('lost', () => {});
    console.log(String(claim.value));`,
    address,
    queue.name,
  );
  while ((await queue.status()).waiting === 0) assert.equal(program.process.exitCode, null, program.errors);
  await queue.put('a');
  assert.equal(await program.line(), 'a');
  assert.equal(await program.end(), 0, program.errors);
  assert.equal(await within(queue.process((claim) => claim.deliveries)), 2);
});

test('disposing a participant waits for the others, unless it has left', async () => {
  const barrier = client.doubleBarrier(name(), 3);
  const [first, second, third] = await Promise.all([barrier.enter(), barrier.enter(), barrier.enter()]);
  await assert.rejects(first.leave({ timeoutMs: 0 }), TimeoutError);
  await first[Symbol.asyncDispose]();

  const disposed = second[Symbol.asyncDispose]().then(() => 'disposed');
  assert.equal(await Promise.race([disposed, sleep(100, 'waiting')]), 'waiting');
  await third.release();
  await within(disposed);
});

test('runOnce takes a Date or milliseconds, and hands a failed run over', async () => {
  const [job, time] = [name(), new Date('2030-01-31T02:00:00.123Z')];
  await assert.rejects(client.runOnce(job, time, fail), failure);
  assert.equal(await client.runOnce(job, time, () => {}, { timeoutMs: 0 }), true);
  assert.equal(await client.runOnce(job, time.getTime(), fail), false);
});

test('a job that is a generator or releases its run is not done', async () => {
  const job = name();
  for (const generator of [function* () {}, async function* () {}]) {
    await assert.rejects(client.runOnce(job, 0, generator), InvalidArgumentError);
  }
  const release = (run) => run.release();
  await assert.rejects(client.runOnce(job, 0, release), LockLostError);
  assert.equal(await client.runOnce(job, 0, (run) => run.done()), true);
});

test('counts and times may be text', async () => {
  const queue = client.queue(name(), { priority: true, ttlMs: '5s', maxDeliveries: ' 3', opensAtSize: '1' });
  await queue.put('a', { priority: '7' });
  assert.equal(await queue.process((claim) => claim.priority, { timeoutMs: '30s' }), 7);
  await (await client.semaphore(name(), '2')).unlock();
});

test("a lock's times may be null", async () => {
  await (await client.lock(name(), { ttlMs: null, timeoutMs: null })).unlock();
  await (await client.tryLock(name(), { ttlMs: null })).unlock();
});

test('bad arguments fail before anything is taken', async () => {
  const queue = await queueWith('a');
  const calls = [
    () => client.semaphore(name()),
    () => client.semaphore(name(), 1.5),
    () => client.semaphore(name(), { limit: 2 }),
    () => client.lock(undefined),
    () => client.lock(name(), { shared: 'no' }),
    () => client.queue(name(), { maxDeliveries: -1 }),
    () => client.queue(name(), { max_deliveries: 3 }),
    () => queue.put({ an: 'object' }),
    () => queue.put('a', { priority: 65_536 }),
    () => queue.process(),
    () => client.doubleBarrier(name()),
    () => client.once(name(), '2030-01-31'),
    () => client.once(name(), 1_893_456_000),
    () => client.once(name(), new Date('never')).acquire(),
    () => client.once(name(), 1e22).acquire(),
    () => client.runOnce(name(), 0, undefined),
  ];
  for (const call of calls) await assert.rejects(async () => call(), InvalidArgumentError, String(call));
  assert.equal(await queue.process((claim) => claim.deliveries, { timeoutMs: 0 }), 1);
});
