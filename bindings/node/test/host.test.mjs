// The SDK as a guest in a program: JSON, vm contexts, listeners that throw, and warnings.
// tests/toolchains has the real test runners and bundlers.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { after, test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { Client, Op, TimeoutError } from 'quorate';
import { name, Program, server, until } from './server.mjs';

const require = createRequire(import.meta.url);
const { address } = await server();
const client = new Client(address);
after(() => client.close());

test('JSON.stringify writes 64-bit ids as strings, and results stay plain', async () => {
  const key = name();
  const lease = await client.lease(600_000);
  const { revision } = await client.put(key, 'a', { lease });
  const guard = await client.lock(name());
  // biome-ignore lint/suspicious/noThenProperty: the branch of a transaction
  const txn = (...ops) => ({ then: ops });
  const kv = await client.get(key);
  for (const result of [
    lease,
    kv,
    await lease.timeToLive(),
    await client.range({ prefix: key }),
    await guard.put(key, 'b', { lease, previous: true }),
    await client.txn(txn(Op.txn(txn(Op.get(key))))),
    await client.watch(key, { startRevision: revision + 1, previous: true }).next(),
  ]) {
    assert.ok(JSON.stringify(result).includes(`"${lease.id}"`));
  }
  assert.match(JSON.stringify(await client.serverStatus()), /"memberId":"\d+"/);
  assert.deepEqual(kv, { ...kv, lease: lease.id });
  assert.equal(structuredClone(kv).lease, lease.id);
});

test('errors of another vm context are recognized', () => {
  const foreign = (code) => Object.assign(runInNewContext('new Error()'), { code });
  assert.ok(require('../dist/errors.js').fromNative(foreign('timeout')) instanceof TimeoutError);
  assert.equal(require('../dist/pick.js').outcomeOf(foreign('ECONNREFUSED')), 'connect_fail');
});

test('every stream goes on after its listener has thrown', async () => {
  const program = new Program(
    `import { once } from 'node:events';
    import { Client } from 'quorate';
    const [address, name] = process.argv.slice(1);
    const client = new Client(address);
    const election = client.election(name + '-election');
    const leadership = await election.campaign('');
    await client.put(name, '');
    process.stdin.resume();
    for (const [stream, change] of [
      [client.watch(name, { startRevision: 1 }), () => client.put(name, 'new')],
      [client.watchService(name), () => client.register(name, '127.0.0.1:81')],
      [election.observe(), () => leadership.proclaim('new')],
      [(await client.config(name)).changes(), () => client.put(name + '/key', 'new')],
    ]) {
      stream.once('data', () => { throw new Error('thrown'); });
      const [error] = await once(process, 'unhandledRejection');
      await Promise.all([once(stream, 'data'), change()]);
      console.log(error.message);
    }`,
    address,
    name(),
  );
  for (let count = 0; count < 4; count++) assert.equal(await program.line(), 'thrown');
});

test('an eviction is printed before a logger is set and after it is removed', async () => {
  const program = new Program(
    `import { once } from 'node:events';
    import { Client, setLogger } from 'quorate';
    const register = (service) => new Client(process.argv[1]).register(service, '127.0.0.1:81');
    process.stdin.resume();
    for (const service of ['before-logger', 'after-logger']) {
      await Promise.all([once(await register(service), 'evicted'), register(service), once(process.stdin, 'data')]);
      setLogger(() => {});
      setLogger(null);
    }`,
    address,
  );
  await until(() => program.errors.includes('before-logger'));
  program.process.stdin.write('\n');
  await until(() => program.errors.includes('after-logger'));
});

test('TypeScript finds every subpath without reading exports', () => {
  const { exports, typesVersions } = require('../package.json');
  for (const [path, { types }] of Object.entries(exports)) assert.equal(typesVersions['*'][path.slice(2)]?.[0], types);
});
