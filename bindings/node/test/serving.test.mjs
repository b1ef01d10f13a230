// Registered servers in real processes: signals, draining, workers and health checks.
import assert from 'node:assert/strict';
import cluster from 'node:cluster';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { after, test } from 'node:test';
import fastify from 'fastify';
import { Client } from 'quorate';
import { serve } from 'quorate/express';
import { quorate } from 'quorate/fastify';
import { createFetch } from 'quorate/fetch';
import { name, Program, Server, server, until, within } from './server.mjs';

process.env.QUORATE_TEST_CLOSE_TIMEOUT_SECONDS = '600';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

const instances = async (service) => (await client.discover(service)).instances;
const listed = (service, count) => until(async () => (await instances(service)).length === count);

/** A program that its standard input keeps alive. A response to `/held` ends at the next input. */
const PROVIDER = `
  import { createServer } from 'node:http';
  import { Client } from 'quorate';
  import { serve } from 'quorate/express';
  const [address, service] = process.argv.slice(-2);
  const client = new Client(address);
  process.stdin.resume();
  async function start(options) {
    const server = createServer((request, response) => {
      if (request.url !== '/held') return request.pipe(response);
      response.flushHeaders();
      process.stdin.once('data', () => response.end('done'));
    });
    server.keepAliveTimeout = 600_000;
    await (await serve(server.listen(0, '127.0.0.1'), client, service, { ttlMs: 600_000, drainTimeoutMs: '10m', ...options })).registered;
    return server;
  }`;

async function provider(code, service = name()) {
  const program = new Program(`${PROVIDER}${code}; console.log('ready');`, address, service);
  await program.line();
  return Object.assign(program, { service });
}

async function hold({ service }, count = 1) {
  await listed(service, count);
  return fetch(`http://${(await instances(service))[0].address}/held`);
}

for (const signal of ['SIGTERM', 'SIGINT']) {
  test(`${signal} ends a leader after all its servers have drained`, async () => {
    const program = await provider(
      `await start(); await start(); await client.election(service, { ttlMs: 600_000 }).campaign('')`,
    );
    const response = await hold(program, 2);
    program.process.kill(signal);
    await listed(program.service, 0);
    assert.ok(await client.election(program.service).leader());
    program.process.stdin.write('\n');
    assert.equal(await response.text(), 'done');
    assert.equal(await program.end(), signal, program.errors);
    await within(client.election(program.service).campaign(''));
  });
}

test('a request that never ends delays a signal by drainTimeoutMs, or until a second Ctrl-C', async () => {
  const [bounded, interrupted] = await Promise.all([
    provider('await start({ drainTimeoutMs: 50 })'),
    provider('await start()'),
  ]);
  const responses = [await hold(bounded), await hold(interrupted)];
  bounded.process.kill('SIGINT');
  await until(() => !interrupted.process.kill('SIGINT'));
  assert.deepEqual([await bounded.end(), await interrupted.end()], ['SIGINT', 'SIGINT']);
  for (const response of responses) await assert.rejects(response.text());
});

test('by default, a request that never ends lets the process end within the 10 s of docker stop', async () => {
  const program = await provider('await start({ drainTimeoutMs: undefined })');
  const response = await hold(program);
  const signalled = performance.now();
  program.process.kill('SIGTERM');
  assert.equal(await program.end(), 'SIGTERM');
  const elapsed = performance.now() - signalled;
  assert.ok(elapsed > 7_900 && elapsed < 10_000, `it took ${elapsed} ms`);
  await assert.rejects(response.text());
});

test('a program that handles a signal decides when it ends', async () => {
  const program = await provider(`
    process.on('SIGINT', () => console.log('ignored'));
    process.once('SIGTERM', () => server.close((error) => console.log('closed', error, process.listenerCount('SIGTERM'))));
    const server = await start();
    process.stdin.on('data', () => process.exit(7))`);
  program.process.kill('SIGINT');
  assert.equal(await program.line(), 'ignored');
  assert.equal((await createFetch(client)(`http://${program.service}/`)).headers.get('connection'), 'keep-alive');
  program.process.kill('SIGTERM');
  assert.equal(await program.line(), 'closed undefined 0');
  program.process.stdin.write('\n');
  assert.equal(await program.end(), 7);
});

test('a program that handles SIGTERM keeps its port, and ends when it has nothing left to do', async () => {
  // The second server's close() shows when the drain is over.
  const program = await provider(`
    const [server, other] = [await start(), await start()];
    server.on('close', () => console.log('closed'));
    process.on('SIGTERM', () => other.close(() => setTimeout(() => console.log(server.address()?.port), 200)))`);
  await listed(program.service, 2);
  for (const { address } of await instances(program.service)) await (await fetch(`http://${address}/`)).text();
  program.process.kill('SIGTERM');
  await listed(program.service, 0);
  const port = await program.line();
  assert.equal(await (await fetch(`http://127.0.0.1:${port}/`, { method: 'POST', body: 'late' })).text(), 'late');
  program.process.stdin.end();
  assert.deepEqual([await program.line(), await program.end()], ['closed', 0]);
});

test('a signal waits for requests, and not for silent or upgraded connections', async () => {
  const program = await provider(`(await start()).on('upgrade', (_, socket) => socket.write('upgraded'))`);
  const response = await hold(program);
  const [, upgraded] = [0, 1].map(() => connect(new URL(response.url).port, '127.0.0.1').unref());
  upgraded.write('GET / HTTP/1.1\r\nHost: h\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n');
  await once(upgraded, 'data');
  program.process.kill('SIGTERM');
  await until(() =>
    fetch(new URL('/', response.url)).then(
      () => false,
      () => true,
    ),
  );
  program.process.stdin.end('\n');
  assert.deepEqual([await response.text(), await program.end()], ['done', 0]);
});

test('a response in flight at the start of a drain announces the end of its connection', async () => {
  const http = createServer((_, response) => http.close() && response.end()).listen(0, '127.0.0.1');
  await serve(http, client, name());
  const [sent, closed] = [performance.now(), once(http, 'close')];
  assert.equal((await fetch(`http://127.0.0.1:${http.address().port}/`)).headers.get('connection'), 'close');
  await closed;
  assert.ok(performance.now() - sent >= 1000, 'its call counts for the drain');
});

test('a check without a result and an address without a listener give warnings', async () => {
  const program = await provider(`await start({ address: '127.0.0.2', check: async () => {} })`);
  await until(
    () => /returned nothing/.test(program.errors) && /127.0.0.2:\d+, but nothing listens/.test(program.errors),
  );
});

test('app.close() serves a caller that has not learned of the deregistration', async () => {
  const service = name();
  const app = fastify().post('/', async () => 'served');
  const url = await app.register(quorate, { client, service }).listen({ port: 0, host: '127.0.0.1' });
  await listed(service, 1);
  await (await fetch(url, { method: 'POST' })).text();
  const closed = app.close();
  const response = await fetch(url, { method: 'POST' });
  assert.deepEqual([await response.text(), response.headers.get('connection')], ['served', 'close']);
  await closed;
});

test('an address stays listed while its only worker is replaced', async (t) => {
  const service = name();
  // The check makes each registration slower than the end of the previous worker.
  const code = `${PROVIDER} await start({ address: '0.0.0.0', check: () => new Promise((pass) => setTimeout(pass, 600, true)), status: 'up' })`;
  cluster.setupPrimary({
    execArgv: ['--input-type=module', '--eval', code],
    exec: address,
    args: [service],
    cwd: import.meta.dirname,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const fork = async () => {
    const worker = cluster.fork();
    t.after(() => worker.process.kill('SIGKILL'));
    const [{ port }] = await within(once(worker, 'listening'));
    return { worker, id: `127.0.0.1:${port}#${worker.process.pid}` };
  };
  let current = await fork();
  await listed(service, 1);
  const counts = [];
  client.watchService(service).on('data', ({ view }) => counts.push(view.instances.length));
  for (const end of [(worker) => worker.disconnect(), (worker) => worker.kill('SIGINT')]) {
    const { worker } = current;
    current = await fork();
    end(worker);
    await within(once(worker, 'exit'));
    await until(async () => (await instances(service)).map(({ id }) => id).join() === current.id);
  }
  assert.equal(Math.min(...counts), 1);
  current.worker.kill();
  await listed(service, 0);
});

test('a single process keeps its address as its id, and its health check sets its status', async (t) => {
  const service = name();
  const http = createServer().listen(0, '127.0.0.1');
  t.after(() => http.close());
  await assert.rejects(serve(http, client, service, { check: '/healthz' }), { code: 'invalid_argument' });
  let isHealthy = false;
  const { registered } = await serve(http, client, service, { check: async () => isHealthy, checkIntervalMs: 20 });
  assert.equal((await registered).id, `127.0.0.1:${http.address().port}`);
  for (const status of ['starting', 'up', 'down']) {
    isHealthy = status === 'up';
    await until(async () => (await instances(service))[0]?.status === status);
  }
});

test('a rejected registration is reported, and so is its later success', async (t) => {
  const full = new Server();
  t.after(() => full.end());
  await full.start('--max-instances-per-service', '1');
  const other = new Client(full.address);
  await other.register('shop', '127.0.0.1:81');
  const program = new Program(`${PROVIDER} await start()`, full.address, 'shop');
  await until(() => program.errors.includes('shop is not registered yet'));
  await other.close();
  await until(() => program.errors.includes('shop is registered at'));
});

test('an address may be a URL, and one signal needs no list', async (t) => {
  const web = createServer().listen(0, '127.0.0.1');
  t.after(() => web.close());
  const registering = await serve(web, client, name(), { address: ' http://shop.test:80/', signals: 'SIGWINCH' });
  assert.equal((await registering.registered)?.address, 'shop.test:80');
  process.emit('SIGWINCH');
  await within(once(web, 'close'));
});
