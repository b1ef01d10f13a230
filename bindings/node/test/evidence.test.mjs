// The evidence that a program gives of itself: the requests that it has served, and how it has ended.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { after, test } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import { Client } from 'quorate';
import { serverInterceptor } from 'quorate/grpc';
import { middleware } from 'quorate/http';
import { BINARY, name, Program, Server, until } from './server.mjs';

const server = await new Server().start('--traffic-interval', '100ms');
const client = new Client(server.address);
after(() => client.close().finally(() => server.end()));
const get = async (path) => (await fetch(`http://${server.address}/v1/${path}`)).json();
const share = async (service) => (await get(`traffic/${service}?window=10m`)).services[0]?.rows[0]?.success_ratio;

test('the middleware reports the calls of callers without an SDK', async (t) => {
  const service = name();
  const admit = middleware(client, service, { exempt: ['/health'] });
  const handlers = {
    health: (response) => response.end(),
    key: (response) => response.writeHead(401).end(),
    limit: (response) => response.writeHead(503, { 'Retry-After': 1 }).end(),
    refused: (response) => response.writeHead(429, ['Quorate-Refused', 'limited']).end(),
    broken: (response) => response.write('a', () => response.destroy(new Error('a bug'))),
    dropped: (response) => response.socket.destroy(),
    endless: (response) => response.write('a'),
  };
  const http = createServer((request, response) =>
    admit(request, response, () => handlers[request.url.slice(1)](response)),
  );
  await once(http.listen(0, '127.0.0.1'), 'listening');
  t.after(() => http.close().closeAllConnections());
  const { port } = http.address();
  await client.register(service, `127.0.0.1:${port}`);
  const send = (path) => {
    const socket = connect(port, '127.0.0.1');
    socket.write(`GET /${path} HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n`);
    return socket;
  };
  for (const path of ['health', 'refused', 'key', 'limit', 'broken', 'dropped'])
    await once(send(path).resume(), 'close');
  for (const [leave, expected] of [
    ['destroy', 1 / 5],
    ['resetAndDestroy', 2 / 6],
  ]) {
    const socket = send('endless');
    await once(socket, 'data');
    socket[leave]();
    await until(async () => (await share(service)) === expected);
  }
});

test('so does the gRPC interceptor', async (t) => {
  const service = name();
  const served = new grpc.Server({ interceptors: [serverInterceptor(client, grpc, service)] });
  served.register(
    '/a/b',
    ({ request }, done) => done(request === '0' ? null : { code: Number(request) }, ''),
    Buffer.from,
    String,
    'unary',
  );
  const port = await new Promise((resolve) =>
    served.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
  );
  const caller = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  t.after(() => caller.close() ?? served.forceShutdown());
  await client.register(service, `127.0.0.1:${port}`);
  for (const code of ['16', '13', '0'])
    await new Promise((done) => caller.makeUnaryRequest('/a/b', Buffer.from, String, code, done));
  await until(async () => (await share(service)) === 1 / 3);
});

for (const [end, verb] of [
  ['throw new Error()', 'crashed'],
  ['process.exitCode = 3; await client.close()', 'crashed'],
  ['process.exit()', 'stopped'],
  ['process.kill(process.pid)', 'stopped'],
]) {
  test(`for a release, a program that ends with "${end}" has ${verb}`, async () => {
    const document = `${name()}.yaml`;
    const publish = (input, ...flags) =>
      execFileSync(BINARY, ['config', 'publish', '-', '--name', document, '--endpoints', server.address, ...flags], {
        input,
        stdio: 'pipe',
      });
    publish('n: 1');
    const program = new Program(`
      import { Client } from 'quorate';
      const client = new Client('${server.address}');
      const live = await client.config('${document}', { document: true });
      for await (const values of live.changes()) if (values.revision === 2) break;
      ${end}`);
    await until(async () => (await get(`configs/${document}/status`)).in_force === 1);
    publish('n: 2', '--hold', '1h');
    await program.end();
    // A later status may show another finding instead, so the first one that shows the end is judged.
    let seen;
    await until(async () => {
      const status = JSON.stringify(await get(`configs/${document}/status`));
      seen = /1 have (crashed|stopped)|have (crashed|stopped) once/.exec(status);
      return seen;
    });
    assert.match(seen[0], new RegExp(verb));
  });
}
