// What only Node.js has of live configuration: decoding, validators, iteration and the event loop.
// tests/conformance covers the behaviour that all SDKs share.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { CancelledError, Client, FailedPreconditionError, InvalidArgumentError, Op } from 'quorate';
import { name, Program, server, within } from './server.mjs';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

async function write(prefix, values) {
  const ops = Object.entries(values).map(([key, value]) =>
    value === null ? Op.delete(`${prefix}/${key}`) : Op.put(`${prefix}/${key}`, value),
  );
  // biome-ignore lint/suspicious/noThenProperty: it is the branch of a transaction.
  await client.txn({ then: ops });
  return prefix;
}

const next = async (changes) => (await within(changes.next())).value;

test('JSON values are frozen, and unchanged ones keep their identity', async () => {
  const prefix = await write(name(), { db: '{"hosts":["a"]}', gone: '1', off: 'null', ['__proto__']: '2' });
  const changes = (await client.config(prefix, { json: true })).changes();
  const first = await next(changes);
  assert.deepEqual([...first.keys()], ['__proto__', 'db', 'gone', 'off']);
  assert.throws(() => first.get('db').hosts.push('b'), TypeError);

  await write(prefix, { gone: null, rate: '5' });
  const second = await next(changes);
  assert.equal(second.get('db'), first.get('db'));
  assert.deepEqual(
    ['gone', 'off', 'rate'].map((key) => second.get(key)),
    [undefined, null, 5],
  );
  assert.equal(first.get('gone'), 1);
});

test('a JSON value may start with a byte order mark', async () => {
  const config = await client.config(await write(name(), { rate: '\ufeff5' }), { json: true });
  assert.equal(config.get('rate'), 5);
});

test('a reader cannot change the bytes that others read', async () => {
  const config = await client.config(await write(name(), { mode: 'on', empty: '' }));
  config.get('mode').fill(0);
  assert.deepEqual(Object.fromEntries(config.snapshot()), { mode: Buffer.from('on'), empty: Buffer.alloc(0) });
});

test('a value from a rejected snapshot is in force once the snapshot is repaired', async () => {
  const prefix = await write(name(), { rate: '1' });
  let onRejected;
  const rejected = new Promise((resolve) => {
    onRejected = resolve;
  });
  const validator = (snapshot) => {
    if (snapshot.has('bad')) onRejected();
    return !snapshot.has('bad');
  };
  const config = await client.config(prefix, { json: true, validator });
  const changes = config.changes();
  await next(changes);
  await write(prefix, { rate: '2', bad: '0' });
  await within(rejected);
  assert.equal(config.get('rate'), 1);
  await write(prefix, { bad: null });
  assert.deepEqual([...(await next(changes))], [['rate', 2]]);
});

test('a validator rejects by throwing anything, returning false or being asynchronous', async () => {
  const prefix = await write(name(), { rate: '1' });
  const throws = (error) => () => {
    throw error;
  };
  for (const [validator, message] of [
    [throws(new RangeError('too fast')), /too fast/],
    [throws('plain text'), /plain text/],
    [throws([{ path: 'rate' }]), /path: 'rate'/],
    [throws(null), /null/],
    [() => false, /returned false/],
    [async () => throws(new Error('late'))(), /must be synchronous/],
  ]) {
    await assert.rejects(client.config(prefix, { validator }), { constructor: FailedPreconditionError, message });
  }
  await assert.rejects(client.config(prefix, { validator: {} }), InvalidArgumentError);
});

test('a slow reader gets the newest snapshot once, also after a cancelled read', async () => {
  const prefix = await write(name(), { rate: '0' });
  const abort = new AbortController();
  // Cancels the read when its result waits for the event loop, so that the stream keeps that result.
  const abortLate = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    abort.abort();
  };
  const validator = (snapshot) => {
    if (snapshot.get('rate') === 1) queueMicrotask(abortLate);
  };
  const config = await client.config(prefix, { json: true, validator });
  const [slow, fast] = [config.changes(), config.changes()];
  await next(slow);
  await next(fast);
  const cancelled = assert.rejects(slow.next({ signal: abort.signal }), CancelledError);
  for (const rate of [1, 2]) {
    await write(prefix, { rate: String(rate) });
    assert.equal((await next(fast)).get('rate'), rate);
  }
  await cancelled;
  assert.equal((await next(slow)).get('rate'), 2);
  const following = next(slow);
  await write(prefix, { rate: '3' });
  assert.equal((await following).get('rate'), 3);
});

test('a signal cancels the opening, and disposal ends the streams but not the reads', async () => {
  const prefix = await write(name(), { rate: '1' });
  await assert.rejects(client.config(prefix, { signal: AbortSignal.abort() }), CancelledError);
  const config = await client.config(prefix, { json: true });
  const changes = config.changes();
  await next(changes);
  const end = changes.next();
  config[Symbol.dispose]();
  assert.equal((await within(end)).done, true);
  assert.deepEqual([config.get('rate'), config.freshness.state], [1, 'stale']);
});

test('for await keeps the process alive; an open configuration with a listener does not', async () => {
  const prefix = await write(name(), { rate: '1' });
  const program = new Program(
    `import { Client } from 'quorate';
    const config = await new Client(process.argv[1]).config(process.argv[2], { json: true });
    config.changes().on('data', () => {});
    for await (const snapshot of config.changes()) {
      console.log(snapshot.get('rate'));
      if (snapshot.get('rate') === 2) break;
    }`,
    address,
    prefix,
  );
  assert.equal(await program.line(), '1');
  await write(prefix, { rate: '2' });
  assert.equal(await program.line(), '2');
  assert.equal(await program.end(), 0, program.errors);
});
