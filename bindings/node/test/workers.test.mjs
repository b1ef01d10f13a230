// What only Node.js has of `queue.run` and `schedule.run`: thrown values, `AbortSignal`, signals and exit.
import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, ClosedError, InvalidArgumentError } from 'quorate';
import { name, Program, server, until, within } from './server.mjs';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

async function queueWith(items, options) {
  const queue = client.queue(name(), options);
  for (const item of items) await queue.put(item);
  return queue;
}

async function counts(queue) {
  const { ready, delayed, claimed, dead } = await queue.status();
  return Object.fromEntries(Object.entries({ ready, delayed, claimed, dead }).filter(([, count]) => count > 0));
}

/** A program with `client`, and with `queue` of that name. */
function program(queue, code) {
  const start = `import { once } from 'node:events'; import { Client } from 'quorate';
    const client = new Client('${address}'), queue = client.queue('${queue.name}');`;
  return new Program(`${start}\n${code}`);
}

/** Works on an item until the program's input ends. */
const HANDLER = `async (claim) => {
  console.log('working');
  await once(process.stdin.resume(), 'end');
  console.log('lost:', claim.isLost);
}`;

test('a put and a release can delay an item, and a release can name its error', async () => {
  const queue = await queueWith(['a']);
  await queue.put('late', { delayMs: '1h' });
  const first = await queue.claim();
  assert.equal(first.lastError, null);
  await assert.rejects(first.release({ delayMs: -1 }), InvalidArgumentError);
  await first.release({ error: 'busy' });
  const second = await queue.claim();
  assert.equal(second.lastError, 'busy');
  await second.release({ delayMs: 3_600_000 });
  assert.deepEqual(await counts(queue), { delayed: 2 });
});

test('whatever a handler of process throws becomes the last error', async () => {
  const thrown = [new TypeError('no \ud800'), 'text', Object.assign(Object.create(null), { a: 1 }), undefined];
  const queue = await queueWith('abcd', { maxDeliveries: 1 });
  for (const error of thrown) await assert.rejects(queue.process(() => Promise.reject(error)));
  assert.deepEqual(
    (await queue.deadLetters()).map((item) => item.lastError),
    ['TypeError: no \ufffd', 'text', '[Object: null prototype] { a: 1 }', 'undefined'],
  );
});

test('run works on so many items at once, and finishes them after a stop', async () => {
  const queue = await queueWith('abcde');
  const [stop, losses] = [new AbortController(), []];
  const listeners = process.listenerCount('SIGTERM');
  let started = 0;
  const handler = async (claim) => {
    if (++started === 3) stop.abort();
    else await once(stop.signal, 'abort');
    await claim.put(name(), 'fenced');
    losses.push(claim.signal.aborted);
  };
  await within(queue.run(handler, { concurrency: '3', signal: stop.signal }));
  assert.deepEqual(losses, [false, false, false]);
  await within(queue.run(handler, { signal: stop.signal }));
  assert.deepEqual(await counts(queue), { ready: 2 });
  assert.deepEqual(getEventListeners(stop.signal, 'abort'), []);
  assert.equal(process.listenerCount('SIGTERM'), listeners);
});

test('run logs an error once with its stack, delays the item, and lets a handler end its claim', async () => {
  const queue = await queueWith(['throw', 'ack', 'release', 'stop']);
  const worker = program(
    queue,
    `const stop = new AbortController();
    await queue.run(function resize(claim) {
      if (claim.value == 'throw') throw new RangeError('too wide');
      if (claim.value == 'ack') return claim.ack();
      if (claim.value == 'release') return claim.release({ delayMs: '1h' });
      stop.abort();
    }, { retryDelayMs: '1h', maxRetryDelayMs: '1h', signal: stop.signal });`,
  );
  const closed = once(worker.process, 'close');
  assert.equal(await worker.end(), 0);
  await closed;
  assert.match(worker.errors, /failed: RangeError: too wide\s+at resize/);
  assert.equal(worker.errors.match(/the work under/g).length, 1, worker.errors);
  assert.deepEqual(await counts(queue), { delayed: 2 });
});

test('closing the client aborts the work in hand, and run then rejects', async () => {
  const own = new Client(address);
  let hasEnded = false;
  const handler = async (claim) => {
    void own.close();
    if (!claim.signal.aborted) await once(claim.signal, 'abort');
    hasEnded = true;
  };
  const queue = own.queue((await queueWith('a')).name);
  await assert.rejects(within(queue.run(handler, { concurrency: 2 })), ClosedError);
  assert.ok(hasEnded);
});

test('invalid arguments fail before any work', async () => {
  const queue = await queueWith('a');
  for (const options of [{ concurrency: 0 }, { concurrency: 1.5 }, { retryDelayMs: -1 }, { retryDelay: 1 }]) {
    await assert.rejects(within(queue.run(assert.fail, options)), InvalidArgumentError);
  }
  for (const handler of [undefined, async function* () {}]) {
    await assert.rejects(within(queue.run(handler)), InvalidArgumentError);
  }
  assert.deepEqual(await counts(queue), { ready: 1 });
  const schedules = [['', '1m'], ['a', '61 * * * *'], ['a', 50], ['a', '50'], ['a'], ['a', '1m', { zone: 'Mars' }]];
  for (const given of schedules) assert.throws(() => client.schedule(...given), InvalidArgumentError, String(given));
});

for (const signal of ['SIGTERM', 'SIGINT']) {
  test(`at ${signal}, a worker finishes its item and returns`, async () => {
    const queue = await queueWith('ab');
    const worker = program(queue, `await queue.run(${HANDLER}); console.log('returned');`);
    assert.equal(await worker.line(), 'working');
    worker.process.kill(signal);
    // Nothing shows that the signal has arrived.
    await sleep(300);
    worker.process.stdin.end();
    assert.deepEqual([await worker.line(), await worker.line()], ['lost: false', 'returned']);
    assert.equal(await worker.end(), 0);
    assert.deepEqual(await counts(queue), { ready: 1 });
  });
}

test('a signal also ends a worker that has something else to keep it alive', async () => {
  const queue = await queueWith([]);
  const worker = program(queue, `setInterval(() => {}, 1000); await queue.run(() => {}); console.log('returned');`);
  await until(async () => (await queue.status()).waiting === 1);
  worker.process.kill('SIGTERM');
  assert.equal(await worker.line(), 'returned');
  assert.equal(await worker.end(), 'SIGTERM');
});

test('a second signal ends a worker at once, and its item returns', async (t) => {
  const queue = await queueWith('a');
  const worker = program(queue, `await queue.run(${HANDLER});`);
  await worker.line();
  const repeat = setInterval(() => worker.process.kill('SIGTERM'), 100);
  t.after(() => clearInterval(repeat));
  assert.equal(await worker.end(), 'SIGTERM');
  await (await queue.claim({ timeoutMs: 5000 })).ack();
});

test("a signal that the program listens for is the program's", async () => {
  const queue = await queueWith([]);
  const worker = program(
    queue,
    `process.on('SIGTERM', () => console.log('own'));
    await queue.run((claim) => console.log(String(claim.value)));`,
  );
  await until(async () => (await queue.status()).waiting === 1);
  worker.process.kill('SIGTERM');
  assert.equal(await worker.line(), 'own');
  await queue.put('still here');
  assert.equal(await worker.line(), 'still here');
});

test('replicas of a schedule run each time once, also one that fails', async () => {
  const [job, stop, times] = [name(), new AbortController(), []];
  const work = (run) => {
    assert.ok(run.scheduled instanceof Date);
    if (times.push(run.scheduled.getTime()) === 4) stop.abort();
    if (times.length === 2) throw new Error('intended');
  };
  const replicas = [200, '200', '200ms'].map((when) => client.schedule(job, when).run(work, { signal: stop.signal }));
  await within(Promise.all(replicas));
  assert.equal(new Set(times).size, times.length);
  assert.ok(times.every((time) => time % 200 === 0));
  const { kvs } = await client.range({ prefix: '' });
  const records = kvs.filter(({ key }) => key.includes(`${job}/done/`)).map(({ value }) => JSON.parse(value));
  assert.deepEqual(
    records.slice(0, 3).map(({ error }) => error),
    [undefined, 'Error: intended', undefined],
  );
});

test('runs overlap if the schedule allows it', async () => {
  const stop = new AbortController();
  let started = 0;
  const work = () => (++started === 2 ? stop.abort() : once(stop.signal, 'abort'));
  await within(client.schedule(name(), 100, { overlap: true }).run(work, { signal: stop.signal }));
});
