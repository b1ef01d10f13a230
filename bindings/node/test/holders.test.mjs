// A guard outlasts its work however the client is closed, and limits replace a holder that hangs.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { Client } from 'quorate';
import { name, Program, server, until, within } from './server.mjs';

process.env.QUORATE_TEST_CLOSE_TIMEOUT_SECONDS = '600';

const member = await server();
const client = new Client(member.address);
after(() => client.close());

const ttlMs = 600_000;
const isHeld = async (lock) => (await client.range({ prefix: `${lock}/` })).count > 0;
const untilFree = (lock) => until(async () => !(await isHeld(lock)));

test('closing signals a loss, and leaves the release to the program', async () => {
  const [own, lock] = [new Client(member.address), name()];
  const guard = await own.lock(lock, { ttlMs });
  await own.close();
  assert.deepEqual([await isHeld(lock), guard.isLost], [true, true]);
  await assert.rejects(guard.unlock(), { code: 'lock_lost' });
  await untilFree(lock);
});

test('the garbage collector does not release a guard in doubt', async () => {
  const [own, lock] = [new Client(member.address), name()];
  await (async () => void (await own.lock(lock, { ttlMs })))();
  await own.close();
  for (let round = 0; round < 5; round++) {
    globalThis.gc();
    await client.put(lock, '');
  }
  assert.ok(await isHeld(lock));
});

test('a later exit listener still has the lock, which the exit then releases', async () => {
  const lock = name();
  const code = `
    import { execFileSync } from 'node:child_process';
    import { Client } from 'quorate';
    const [address, lock] = process.argv.slice(1);
    await new Client(address).lock(lock, { ttlMs: 600_000 });
    const rival = "new (require('quorate').Client)(process.argv[1]).tryLock(process.argv[2])" +
      ".then(() => 'taken', (error) => error.code).then(console.log)";
    process.on('exit', () => execFileSync(process.execPath, ['-e', rival, address, lock], { stdio: 'inherit' }));
    process.exit(0);`;
  const program = new Program(code, member.address, lock);
  assert.equal(await program.line(), 'conflict');
  assert.equal(await program.end(), 0, program.errors);
  await untilFree(lock);
});

test('withLock settles like its function, and reports a loss', async () => {
  const lock = name();
  assert.equal(await client.withLock(lock, () => isHeld(lock)), true);
  await assert.rejects(
    client.withLock(lock, () => Promise.reject(new Error('intended'))),
    /intended/,
  );
  const lose = (guard) => Promise.all([once(guard.signal, 'abort'), client.delete(guard.key)]);
  await assert.rejects(client.withLock(lock, lose), { code: 'lock_lost' });
  const write = (guard) => lose(guard).then(() => guard.put(lock, '', { signal: guard.signal }));
  await assert.rejects(client.withLock(lock, write), { code: 'lock_lost' });
  assert.equal(await isHeld(lock), false);
});

test('the longest hold signals the loss before anything is released', async () => {
  const options = { ttlMs, limits: { maxHoldMs: '10ms' } };
  const queue = client.queue(name(), options);
  await queue.put('');
  for (const guard of await Promise.all([
    client.lock(name(), options),
    client.tryLock(name(), options),
    client.semaphore(name(), 1, options),
    client.election(name(), options).campaign(''),
    client.once(name(), new Date(), options).acquire(),
    queue.claim(),
  ])) {
    assert.ok((await within(guard.waitLost())) && (await client.get(guard.key)));
    await assert.rejects(guard[Symbol.asyncDispose](), /longest hold/);
  }
});

test('a failed health check ends the guard, and prevents the next', async () => {
  let isHealthy = true;
  const [lock, limits] = [name(), { healthy: () => isHealthy, intervalMs: 10 }];
  const guard = await client.lock(lock, { ttlMs: 2_000, limits });
  isHealthy = false;
  await untilFree(lock);
  assert.ok(guard.isLost);
  await assert.rejects(client.tryLock(lock, { limits }), { code: 'failed_precondition' });
  await assert.rejects(client.lock(lock, { limits: { maxHold: 1 } }), { code: 'invalid_argument' });
});

test('run outlasts an outage that fails its write', async () => {
  const own = new Client(member.address, { requestTimeoutMs: 2_000 });
  let first;
  const result = await own.election(name(), { ttlMs: 20_000 }).run(async (leadership) => {
    if (first) return first.signal.aborted;
    first = leadership;
    await member.kill();
    await leadership.put('key', '').finally(() => member.start());
  });
  assert.equal(result, true);
  await own.close();
});

test('two calls of one function do not own each other’s guards', async () => {
  const [own, long] = [new Client(member.address), name()];
  async function job(lock, work) {
    await own.lock(lock, { ttlMs });
    await work;
    await own.close();
  }
  job(long, new Promise(() => {}));
  await until(() => isHeld(long));
  await job(name());
  assert.ok(await isHeld(long));
});

test('withLock is renewed after a close, until the child that its signal has aborted exits', async () => {
  const [own, lock] = [new Client(member.address), name()];
  let child;
  const work = async ({ signal }) => {
    child = spawn('sh', ['-c', 'trap "" TERM; echo; cat'], { signal });
    const failure = once(child, 'error');
    await once(child.stdout, 'data');
    await own.close();
    throw (await failure)[0];
  };
  const ended = assert.rejects(own.withLock(lock, work, { ttlMs: 2_000 }), { code: 'lock_lost' });
  await until(() => child?.killed);
  await assert.rejects(client.lock(lock, { timeoutMs: 4_000 }), { code: 'timeout' }).finally(() => child.stdin.end());
  await within(ended);
  await untilFree(lock);
});

test('run leads again if an outage first costs its function a lock', async () => {
  const own = new Client(member.address);
  let turns = 0;
  const loseLock = (guard) => Promise.all([guard.waitLost(), member.kill()]).then(() => member.start());
  await own.election(name(), { ttlMs }).run(() => ++turns > 1 || own.withLock(name(), loseLock, { ttlMs: 2_000 }));
  assert.equal(turns, 2);
  await own.close();
});

test('claims keeps a claim until the child that its signal has aborted exits', async () => {
  const queue = client.queue(name(), { ttlMs, limits: { maxHoldMs: 1_000 } });
  await queue.put('');
  let child;
  for await (const { signal } of queue.claims()) {
    child = spawn('sh', ['-c', 'trap "sleep 0.3; exit" TERM; while sleep 0.05; do :; done'], { signal });
    await once(child, 'error');
    break;
  }
  assert.notEqual(child.exitCode ?? child.signalCode, null);
});
