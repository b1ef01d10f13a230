// Groups of partitions as a Node.js program sees them: handovers, signals, errors, and calls that reach the owner.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { getEventListeners, once } from 'node:events';
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client, ClosedError, ConflictError, InvalidArgumentError, LockLostError, setLogger } from 'quorate';
import { createFetch } from 'quorate/fetch';
import { name, Program, server, until, within } from './server.mjs';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

const logged = [];
setLogger(({ message }) => logged.push(message));
const failures = (text) => logged.filter((message) => message.includes(' failed: ') && message.includes(text));

/** Runs `group` until the test ends. `owned` has the partitions whose function is in progress, `started` all. */
function start(t, group, work = (partition) => partition.waitStopping()) {
  const [owned, started] = [new Map(), []];
  const running = group.run(async (partition) => {
    owned.set(partition.name, partition);
    started.push(partition);
    try {
      await work(partition);
    } finally {
      owned.delete(partition.name);
    }
  });
  const stop = () => {
    group.stop();
    return within(running);
  };
  t.after(stop);
  return { owned, started, stop, owns: (count) => until(() => owned.size === count) };
}

/** A program with `client`. */
function program(code) {
  return new Program(`import { Client } from 'quorate'; const client = new Client('${address}');\n${code}`);
}

test('a handover is no loss, and its checkpoint reaches the next owner', async (t) => {
  const group = name();
  const first = start(t, client.partitions(group, { count: 4 }), async (partition) => {
    assert.deepEqual([partition.checkpoint, partition.stopping, await partition.waitStopping(1)], [null, false, false]);
    await once(partition.stopSignal, 'abort');
    assert.deepEqual([partition.stopping, partition.isLost, partition.signal.aborted], [true, false, false]);
    await partition.put(name(), 'fenced');
    await partition.save(`end of ${partition.index}`);
  });
  await first.owns(4);
  await until(() => first.started.every((partition) => getEventListeners(partition.stopSignal, 'abort').length));
  const second = start(t, client.partitions(group, { count: '4' }));
  await second.owns(2);
  assert.deepEqual([first.started.length, first.owned.size], [4, 2]);
  await first.stop();
  await second.owns(4);
  for (const old of first.started) {
    const { checkpoint, token, index } = second.owned.get(old.name);
    assert.deepEqual([checkpoint, old.checkpoint], Array(2).fill(Buffer.from(`end of ${old.name}`)));
    assert.ok(token > old.token && index === Number(old.name));
    await assert.rejects(old.save('late'), LockLostError);
  }
  await assert.rejects(second.started[0].save(Buffer.alloc(16 * 1024 + 1)), InvalidArgumentError);
});

test('another count is a conflict', async (t) => {
  const group = name();
  await start(t, client.partitions(group, { count: 2 })).owns(2);
  await assert.rejects(within(client.partitions(group, { count: 3 }).run(assert.fail)), ConflictError);
  await assert.rejects(within(client.partitions(group).run(assert.fail)), ConflictError);
  await assert.rejects(client.partitions(group).add('a'), ConflictError);
});

test("a partition's error is logged, and only that partition starts again", async (t) => {
  const error = name();
  const worker = start(t, client.partitions(name(), { count: 3 }), async (partition) => {
    if (partition.index !== 1 || partition.checkpoint) return partition.waitStopping();
    await partition.save('tried');
    throw new RangeError(error);
  });
  await until(() => worker.started.length === 4);
  const [failed, again] = worker.started.filter(({ index }) => index === 1);
  assert.ok(again.token > failed.token);
  assert.equal(worker.owned.size, 3);
  assert.ok([...worker.owned.values()].every(({ stopping }) => !stopping));
  // Work that the failed function has left behind must end.
  assert.equal(await within(failed.waitStopping()), true);
  assert.equal(failures(`RangeError: ${error}`).length, 1);
});

test('names are added and removed while the group runs', async (t) => {
  const group = client.partitions(name());
  await group.add(['acme', 'zoë/1']);
  const worker = start(t, group);
  await worker.owns(2);
  const acme = worker.owned.get('acme');
  await acme.save(new Uint8Array([0, 255]));
  await group.add(new Set(['acme', 'initech']));
  await worker.owns(3);
  await group.remove('acme');
  await worker.owns(2);
  assert.deepEqual([...worker.owned.keys()].sort(), ['initech', 'zoë/1']);
  await group.add('acme');
  await worker.owns(3);
  const { checkpoint, index } = worker.owned.get('acme');
  assert.deepEqual([checkpoint, index, worker.started.length, group.partitionOf('acme')], [null, null, 4, 'acme']);
});

test('a function that ignores a handover loses its partition', async (t) => {
  const [group, options] = [name(), { count: 2, ttlMs: 2000, handoverTimeoutMs: '200ms' }];
  const end = new AbortController();
  t.after(() => end.abort());
  const first = start(t, client.partitions(group, options), () => once(end.signal, 'abort'));
  await first.owns(2);
  const second = start(t, client.partitions(group, options));
  await second.owns(1);
  const ignored = first.owned.get(second.started[0].name);
  assert.deepEqual([ignored.isLost, ignored.signal.aborted, ignored.stopSignal.aborted], [true, true, true]);
  await assert.rejects(ignored.save('late'), LockLostError);
  assert.equal(first.started.filter(({ stopping }) => stopping).length, 1);
});

test('at SIGTERM, a worker hands its partitions over and returns', async (t) => {
  const group = name();
  const worker = program(`await client.partitions('${group}', { count: 2, ttlMs: '10m' }).run(async (partition) => {
    console.log('working');
    await partition.waitStopping();
    await partition.save('lost: ' + partition.isLost);
  });
  console.log('returned');`);
  assert.deepEqual([await worker.line(), await worker.line()], ['working', 'working']);
  worker.process.kill('SIGTERM');
  assert.deepEqual([await worker.line(), await worker.end()], ['returned', 0]);
  const next = start(t, client.partitions(group, { count: 2 }));
  await next.owns(2);
  assert.deepEqual(
    next.started.map(({ checkpoint }) => String(checkpoint)),
    ['lost: false', 'lost: false'],
  );
});

test('an aborted run resolves when its functions have returned, and leaves the handle usable', async () => {
  const group = client.partitions(name(), { count: 2 });
  const listeners = process.listenerCount('SIGTERM');
  for (const expected of ['', 'x']) {
    const [stop, received, saved] = [new AbortController(), [], []];
    const work = async (partition) => {
      if (received.push(String(partition.checkpoint ?? '')) === 2) stop.abort();
      await partition.waitStopping();
      saved.push(await partition.save('x'));
    };
    await within(group.run(work, { signal: stop.signal }));
    await within(group.run(work, { signal: stop.signal }));
    assert.deepEqual([received, saved.length], [[expected, expected], 2]);
    assert.deepEqual(getEventListeners(stop.signal, 'abort'), []);
  }
  assert.equal(process.listenerCount('SIGTERM'), listeners);
  group.stop();
  await within(group.run(assert.fail));
});

test('an abort by stopSignal is no failure, and the handover waits for an aborted child', async (t) => {
  let child;
  const slowToEnd = "process.on('SIGTERM', () => setTimeout(process.exit, 300)); process.stdin.resume(); console.log()";
  const worker = start(t, client.partitions(name(), { count: 2 }), ({ index, stopSignal: signal }) => {
    if (index === 0) return sleep(3_600_000, undefined, { signal });
    const ended = promisify(execFile)(process.execPath, ['--eval', slowToEnd], { signal });
    ended.child.stdout.once('data', () => {
      child = ended.child;
    });
    return ended;
  });
  await until(() => child);
  await worker.stop();
  assert.equal(child.exitCode, 0);
  assert.deepEqual(failures('Abort'), []);
});

test('closing the client loses the partitions, and run then rejects', async () => {
  const worker = program(`let started = 0;
    await client.partitions('${name()}', { count: 2 }).run(async (partition) => {
      const stopped = new Promise((resolve) => partition.stopSignal.addEventListener('abort', resolve));
      if (++started === 2) void client.close();
      await stopped;
      console.log('lost:', partition.isLost);
    }).catch((error) => console.log(error.name));`);
  for (const line of ['lost: true', 'lost: true', ClosedError.name]) assert.equal(await worker.line(), line);
  assert.equal(await worker.end(), 0);
});

test('256 partitions cause no warning about listeners', async () => {
  const worker = program(`const stop = new AbortController();
    let started = 0;
    await client.partitions('${name()}', { count: 256, limits: { healthy: () => true } }).run(async (partition) => {
      partition.on('lost', console.error);
      // More waits than a signal may have listeners.
      for (let waits = 0; waits < 12; waits++) await partition.waitStopping(0, { signal: partition.signal });
      if (++started === 256) stop.abort();
      await new Promise((resolve) => partition.stopSignal.addEventListener('abort', resolve));
    }, { signal: stop.signal });
    console.log(started);`);
  const closed = once(worker.process, 'close');
  assert.deepEqual([await worker.line(), await worker.end()], ['256', 0]);
  await closed;
  assert.equal(worker.errors, '');
});

test('a pick and a fetch with a key reach the owner, also after a handover', async (t) => {
  const [groupName, service, workers] = [name(), name(), {}];
  for (const id of ['a', 'b']) {
    const listener = createServer((_, response) => response.end(id)).listen(0, '127.0.0.1');
    t.after(() => listener.close());
    await once(listener, 'listening');
    const group = client.partitions(groupName, { count: 8 });
    workers[id] = start(t, group.register(service, `127.0.0.1:${listener.address().port}`, { id }));
  }
  await until(() => workers.a.owned.size === 4 && workers.b.owned.size === 4);
  const group = client.partitions(groupName, { count: 8 });
  const send = createFetch(client, { labels: ({ header }) => ({ 'quorate.hash': header('tenant') }) });
  const texts = Array.from({ length: 24 }, (_, index) => `tenant-${index}`);
  const keys = [...texts, Buffer.from([255]), 5, 2n ** 64n - 1n];
  const owner = (key) => (workers.a.owned.has(group.partitionOf(key)) ? 'a' : 'b');
  const picked = (hash) => {
    try {
      const pick = client.pick(service, { hash });
      pick.release();
      return pick.id;
    } catch (error) {
      assert.equal(error.code, 'no_endpoints');
    }
  };
  const check = async () => {
    // The owners reach a caller's cache a moment after their functions have started.
    await until(() => keys.every((key) => picked(key) === owner(key)));
    for (const tenant of texts) {
      assert.equal(await (await send(`http://${service}/`, { headers: { tenant } })).text(), owner(tenant));
    }
  };
  assert.equal(new Set(texts.map(owner)).size, 2);
  await check();
  await workers.a.stop();
  await workers.b.owns(8);
  await check();
  await workers.b.stop();
  await until(async () => (await client.discover(service)).instances.length === 0);
});

test('invalid arguments fail before any work', async () => {
  const counts = [0, 1.5, 16_385, 'many', null].map((count) => ({ count }));
  const others = [{ weight: 0 }, { weight: 65_536 }, { graceMs: 5000 }, { worker: '' }, { ttl: 1 }];
  for (const options of [...counts, ...others]) {
    assert.throws(() => client.partitions('a', options), InvalidArgumentError, JSON.stringify(options));
  }
  assert.throws(() => client.partitions(''), InvalidArgumentError);
  const group = client.partitions(name());
  assert.throws(() => group.register('a', 80, { signal: undefined }), InvalidArgumentError);
  assert.throws(() => group.partitionOf(5), InvalidArgumentError);
  for (const given of [[], [''], [[1]], ['a\n'], ['a', 'b']]) {
    await assert.rejects(group.add(...given), InvalidArgumentError, String(given));
  }
  await assert.rejects(within(group.run()), InvalidArgumentError);
});
