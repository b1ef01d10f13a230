// The adapters, with real servers on both sides.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import express from 'express';
import fastify from 'fastify';
import { Client } from 'quorate';
import { serve } from 'quorate/express';
import { quorate } from 'quorate/fastify';
import { createFetch } from 'quorate/fetch';
import { registerResolver } from 'quorate/grpc';
import { interceptor } from 'quorate/undici';
import { Agent, interceptors, request } from 'undici';
import { name, Program, server, until, within } from './server.mjs';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

/** An HTTP server that answers as told, and counts. */
async function provider(service, answer = (_, response) => response.end('fine')) {
  const seen = [];
  const http = createServer((request, response) => {
    seen.push(request);
    answer(request, response);
  });
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  const registration = await client.register(service, `127.0.0.1:${http.address().port}`);
  after(() => {
    http.closeAllConnections();
    http.close();
  });
  return { http, seen, registration };
}

/** Until the service has so many instances. */
async function has(service, count) {
  for await (const { view } of client.watchService(service)) if (view.instances.length === count) return;
}

/** An address at which nobody listens any more. */
async function nobody() {
  const http = createServer();
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  const { port } = http.address();
  http.close();
  await once(http, 'close');
  return `127.0.0.1:${port}`;
}

const agent = new Agent().compose(interceptor(client));
after(() => agent.close());
/** Both ways to call: status and text of the answer. */
const ways = {
  fetch: async (url, init = {}) => {
    const response = await createFetch(client)(url, init);
    return { status: response.status, text: await response.text() };
  },
  undici: async (url, init = {}) => {
    const { statusCode, body } = await request(url, { ...init, dispatcher: agent });
    return { status: statusCode, text: await body.text() };
  },
};

for (const [way, call] of Object.entries(ways)) {
  test(`${way}: a service name is called as such`, async () => {
    const service = name();
    const { seen } = await provider(service);
    assert.deepEqual(await call(`http://${service}/items?a=1`), { status: 200, text: 'fine' });
    assert.equal(seen[0].url, '/items?a=1');
    if (way === 'undici') assert.equal(seen[0].headers.host, service);
  });

  test(`${way}: a URL that says where to go is left alone`, async () => {
    const { http } = await provider(name());
    assert.equal((await call(`http://127.0.0.1:${http.address().port}/`)).text, 'fine');
  });

  test(`${way}: a dead instance is not noticed by the caller`, async () => {
    const service = name();
    const dead = await client.register(service, await nobody());
    const { seen } = await provider(service);
    await within(has(service, 2), 'both are known');
    for (let round = 0; round < 10; round++) {
      assert.equal((await call(`http://${service}/`, { method: 'POST', body: `${round}` })).status, 200);
    }
    assert.equal(seen.length, 10);
    await dead.deregister();
  });

  test(`${way}: an idempotent request that fails is repeated elsewhere, another is not`, async () => {
    const service = name();
    const failing = await provider(service, (_, response) => response.writeHead(500).end('broken'));
    const working = await provider(service);
    await within(has(service, 2), 'both are known');
    for (let round = 0; round < 4; round++) assert.equal((await call(`http://${service}/`)).status, 200);
    assert.equal(working.seen.length, 4);
    const before = failing.seen.length + working.seen.length;
    await call(`http://${service}/`, { method: 'POST', body: 'once' });
    assert.equal(failing.seen.length + working.seen.length, before + 1);
  });

  test(`${way}: an error of the caller's making is passed on`, async () => {
    const service = name();
    const { seen } = await provider(service, (_, response) => response.writeHead(404).end('no'));
    assert.deepEqual(await call(`http://${service}/`), { status: 404, text: 'no' });
    assert.equal(seen.length, 1);
  });

  test(`${way}: an aborted request ends, and is not repeated`, async () => {
    const service = name();
    const aborting = new AbortController();
    const { seen } = await provider(service, () => aborting.abort());
    await assert.rejects(call(`http://${service}/`, { signal: aborting.signal }), { name: 'AbortError' });
    assert.equal(seen.length, 1);
  });

  test(`${way}: who gives up, for whatever reason, does not try another instance`, async () => {
    const service = name();
    const [one, other] = [await provider(service, () => {}), await provider(service, () => {})];
    await within(has(service, 2), 'both are known');
    await assert.rejects(call(`http://${service}/`, { signal: AbortSignal.timeout(200) }), { name: 'TimeoutError' });
    const aborting = new AbortController();
    setTimeout(() => aborting.abort(new Error('enough')), 200);
    await assert.rejects(call(`http://${service}/`, { signal: aborting.signal }), { message: 'enough' });
    assert.ok(one.seen.length + other.seen.length <= 2);
  });

  test(`${way}: a host matches one service in any letter case`, async () => {
    const [single, twin] = [`Order-${name()}`, `Twin-${name()}`];
    for (const service of [single, twin, twin.toLowerCase()]) await provider(service);
    assert.equal((await call(`http://${single}/`)).text, 'fine');
    await assert.rejects(call(`http://${twin}/`), { code: 'invalid_argument', message: /ambiguous/ });
  });

  test(`${way}: a service without instances is an error that says so`, async () => {
    const service = name();
    await assert.rejects(call(`http://${service}/`), { code: 'no_endpoints' });
  });
}

test('a POST that is redirected to a dead address runs once', async () => {
  const service = name();
  const location = `http://${await nobody()}/`;
  let runs = 0;
  const redirect = ({ url }, response) => {
    runs += 1;
    response.writeHead(Number(url.slice(1)), { location }).end();
  };
  for (let count = 0; count < 3; count++) await provider(service, redirect);
  const dispatcher = new Agent().compose(interceptors.redirect({ maxRedirections: 3 }), interceptor(client));
  after(() => dispatcher.close());
  for (const call of [createFetch(client), (url, init) => request(url, { ...init, dispatcher })]) {
    for (const status of [303, 307]) {
      runs = 0;
      await assert.rejects(call(`http://${service}/${status}`, { method: 'POST', body: 'order' }));
      assert.equal(runs, 1);
    }
  }
});

test('fetch: the redirect of a POST is followed as without the adapter', async () => {
  const service = name();
  const answer = async (incoming, response) => {
    const { method, headers } = incoming;
    const query = new URL(incoming.url, 'http://any').searchParams;
    if (query.has('to')) return response.writeHead(Number(query.get('status')), { location: query.get('to') }).end();
    const body = Buffer.concat(await incoming.toArray()).toString();
    response.end(JSON.stringify([method, body, headers.authorization, headers['content-type']]));
  };
  const { registration } = await provider(service, answer);
  const other = await provider(name(), answer);
  const result = async (fetch, url, init) => {
    const response = await fetch(url, { ...init, body: 'order', headers: { authorization: 'secret', 'content-type': 'a/b' } });
    return [response.status, response.url, response.redirected, await response.text()];
  };
  for (const init of [{ method: 'POST' }, { method: 'PATCH' }, { method: 'POST', redirect: 'manual' }]) {
    for (const to of ['/done', `http://${other.registration.address}/done`]) {
      for (const status of [301, 302, 303, 307, 308]) {
        const path = `/?${new URLSearchParams({ status, to })}`;
        assert.deepEqual(
          await result(createFetch(client), `http://${service}${path}`, init),
          await result(fetch, `http://${registration.address}${path}`, init),
        );
      }
    }
  }
});

test('a timeout ends the request, also while the service is being discovered', async () => {
  const service = name();
  const hanging = [await provider(service, () => {}), await provider(service, () => {})];
  const picks = client.metrics().picks;
  await assert.rejects(ways.undici(`http://${service}/`, { headersTimeout: 50 }), { code: 'UND_ERR_HEADERS_TIMEOUT' });
  assert.equal(client.metrics().picks, picks + 1);

  const offline = new Client(hanging[0].registration.address, { requestTimeoutMs: 600_000 });
  const dispatcher = new Agent().compose(interceptor(offline));
  for (const call of [createFetch(offline), (url, init) => request(url, { ...init, dispatcher })]) {
    const calling = call(`http://${service}/`, { signal: AbortSignal.timeout(20) });
    await assert.rejects(within(calling), { name: 'TimeoutError' });
  }
  await offline.close();
});

test('port 0 is registered with a warning', async () => {
  const warned = once(process, 'warning');
  const registration = await client.register(name(), '127.0.0.1:0');
  assert.match((await within(warned))[0].message, /port 0/);
  await registration.deregister();
});

test('express: the port it listens at completes the address', async () => {
  for (const [host, address, expected] of [
    [undefined, undefined, '127.0.0.1:PORT'],
    ['127.0.0.1', '0.0.0.0', '127.0.0.1:PORT'],
    ['127.0.0.1', 'shop.internal:0', 'shop.internal:PORT'],
    ['127.0.0.1', 'fd00::7', '[fd00::7]:PORT'],
    ['127.0.0.1', '[fd00::7]:80', '[fd00::7]:80'],
    ['127.0.0.1', '80', '127.0.0.1:80'],
  ]) {
    const http = createServer().listen(0, host).unref();
    const { registered } = await serve(http, client, name(), { address });
    assert.equal((await registered).address, expected.replace('PORT', http.address().port));
    http.close();
  }
});

test('express: close() deregisters before it closes the port', async () => {
  const service = name();
  const http = createServer().listen(0, '127.0.0.1');
  const { registered } = await serve(http, client, service);
  await registered;
  const arrived = once(http, 'request');
  const slow = fetch(`http://127.0.0.1:${http.address().port}/`);
  const [, response] = await arrived;
  try {
    const closed = new Promise((resolve) => http.close(resolve));
    assert.ok(http.listening);
    await within(has(service, 0), 'it is deregistered while a request is in flight');
    response.writeHead(200, { connection: 'close' }).end('done');
    assert.equal(await (await slow).text(), 'done');
    assert.equal(await closed, undefined);
  } finally {
    http.closeAllConnections();
  }
});

test('express: it is registered where it listens, and deregistered before it is closed', async () => {
  const service = name();
  const app = express();
  app.get('/', (_, response) => response.send('express'));
  const listening = app.listen(0, '127.0.0.1');
  const registering = await serve(listening, client, service, { weight: 3 });
  const registration = await registering.registered;
  assert.equal(registration.address, `127.0.0.1:${listening.address().port}`);
  assert.equal((await createFetch(client)(`http://${service}/`).then((answer) => answer.text())), 'express');
  await registering.end();
  await within(has(service, 0), 'it is deregistered');
  listening.closeAllConnections();
  listening.close();
});

test('express: SIGTERM deregisters at once and ends the process', async () => {
  const service = name();
  const program = new Program(`
    import express from 'express';
    import { Client } from 'quorate';
    import { serve } from 'quorate/express';
    const client = new Client(process.argv[1]);
    const registering = await serve(express().listen(0, '127.0.0.1'), client, process.argv[2], { ttlMs: 60_000 });
    console.log((await registering.registered).id);
  `, address, service);
  await program.line();
  await within(has(service, 1), 'it is registered');
  program.process.kill('SIGTERM');
  assert.equal(await program.end(), 0);
  await within(has(service, 0), 'it is deregistered');
});

test('fastify: it is registered when it listens, and deregistered when it is closed', async () => {
  const service = name();
  const app = fastify();
  app.get('/', async () => 'fastify');
  app.register(quorate, { client, service });
  await app.listen({ port: 0, host: '127.0.0.1' });
  await within(has(service, 1), 'it is registered');
  const answer = await createFetch(client)(`http://${service}/`);
  assert.equal(await answer.text(), 'fastify');
  await app.close();
  await within(has(service, 0), 'it is deregistered');
});

test('grpc: calls follow the instances', async () => {
  const service = name();
  registerResolver(client, grpc, 'quorate-test');
  const text = { requestSerialize: Buffer.from, requestDeserialize: String, responseSerialize: Buffer.from, responseDeserialize: String };
  const definition = { who: { path: '/test.Test/Who', requestStream: false, responseStream: false, ...text } };
  const start = async (answer) => {
    const served = new grpc.Server();
    served.addService(definition, { who: (_, reply) => reply(null, answer) });
    const port = await new Promise((resolve, reject) => {
      served.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, port) =>
        error ? reject(error) : resolve(port),
      );
    });
    after(() => served.forceShutdown());
    return client.register(service, `127.0.0.1:${port}`);
  };
  const first = await start('first');
  const Test = grpc.makeClientConstructor(definition, 'Test');
  const stub = new Test(`quorate-test:///${service}`, grpc.credentials.createInsecure());
  after(() => stub.close());
  const who = () =>
    new Promise((resolve, reject) => {
      stub.who('anybody', { deadline: Date.now() + 20_000 }, (error, answer) => (error ? reject(error) : resolve(answer)));
    });
  assert.equal(await who(), 'first');
  const second = await start('second');
  await within(until(async () => (await who()) === 'second'), 'the second is called, too');
  await first.deregister();
  await within(has(service, 1), 'the first is gone');
  await within(until(async () => (await who()) === 'second' && (await who()) === 'second'), 'only the second is called');
  await start('third');
  await second.update({ weight: 0 });
  const end = Date.now() + 20_000;
  for (let inARow = 0; inARow < 20; inARow = (await who()) === 'third' ? inARow + 1 : 0) {
    assert.ok(Date.now() < end, 'an instance of weight 0 is still called');
  }
});
