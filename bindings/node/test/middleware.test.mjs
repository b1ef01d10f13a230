// Provider middleware for node:http, Express and Fastify.
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { createServer as createHttpsServer, get } from 'node:https';
import { connect } from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import express from 'express';
import fastify from 'fastify';
import { currentLane } from 'quorate';
import { middleware as expressMiddleware } from 'quorate/express';
import { middleware as fastifyMiddleware } from 'quorate/fastify';
import { middleware } from 'quorate/http';
import { interceptor } from 'quorate/undici';
import { Agent, request } from 'undici';
import { adapters, apply, certificate, client, httpInstance, listen, open, register } from './governance.mjs';
import { name, until } from './server.mjs';

/** For each framework, a server whose handler reads the body and then responds with what `handle` returns. */
const frameworks = {
  http(service, options, handle) {
    const admit = middleware(client, service, options);
    return createServer((request, response) => {
      admit(request, response, () => request.resume().on('end', async () => response.end(await handle(request))));
    });
  },
  express(service, options, handle) {
    const app = express()
      .set('env', 'test')
      .use('/api', expressMiddleware(client, service, options), express.text());
    return createServer(app.use(async (request, response) => response.send(await handle(request))));
  },
  async fastify(service, options, handle) {
    const app = fastify().addHook('onRequest', fastifyMiddleware(client, service, options));
    await app.all('*', async (request) => handle(request)).ready();
    return app.server;
  },
};

const free = (service) =>
  client.admit(service).then(
    (admission) => admission.release() ?? true,
    () => false,
  );

for (const [framework, make] of Object.entries(frameworks)) {
  const start = async (policy, options, handle = () => 'fine') => {
    const service = name();
    const server = await make(service, options, handle);
    const port = await listen(server);
    await apply(service, policy);
    return { service, port, server, url: `http://127.0.0.1:${port}/api` };
  };

  test(`${framework}: a denied caller gets 403, except on an exempt path`, async () => {
    const { url } = await start({ callers: { verified: false, allow: ['web'] } }, { exempt: ['/api/health'] });
    const as = (caller, path = '') => fetch(url + path, { headers: { 'quorate-caller': caller } });
    assert.equal(await (await as('default/web')).text(), 'fine');
    for (const caller of ['crawler', '', '//']) {
      const denied = await as(caller);
      assert.deepEqual([denied.status, (await denied.json()).code], [403, 'permission_denied']);
    }
    assert.equal((await as('crawler', '/health?verbose')).status, 200);
    assert.equal((await as('crawler', '/health/more')).status, 403);
  });

  test(`${framework}: a limit by path and label gives 429 with Retry-After`, async () => {
    const limit = {
      name: 'fair',
      rate: '1/h',
      burst: 1,
      per: 'labels.user',
      match: { path: { prefix: '/api/reports' } },
    };
    const { url, port } = await start({ limits: [limit] }, { labels: ({ headers }) => ({ user: headers['x-user'] }) });
    const as = (user, path = '/reports') => fetch(url + path, { headers: { 'x-user': user } });
    for (const args of [['1'], ['2'], ['1', '/items']]) assert.equal((await as(...args)).status, 200);
    const limited = await as('1');
    assert.equal(limited.status, 429);
    assert.match(limited.headers.get('retry-after'), /^3\d\d\d$/);
    const socket = connect(port, '127.0.0.1');
    socket.write('GET http://shop/api/reports HTTP/1.1\r\nhost: shop\r\nx-user: 1\r\n\r\n');
    assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 429/);
    socket.destroy();
  });

  test(`${framework}: a request is released when its response ends, also after its client has left`, async () => {
    const arrivals = new EventEmitter();
    const handle = () => new Promise((respond) => arrivals.emit('request', respond));
    const policy = { limits: [{ name: 'busy', concurrency: 2 }] };
    const { service, url, port, server } = await start(policy, { abandonedTimeoutMs: '1h' }, handle);
    const waiting = [];
    arrivals.on('request', (respond) => waiting.push(respond));
    // The second of two pipelined requests has no response on the connection yet.
    const accepted = once(server, 'connection');
    const socket = connect(port, '127.0.0.1');
    socket.write('GET /api HTTP/1.1\r\nhost: shop\r\n\r\n'.repeat(2));
    await until(() => waiting.length === 2);
    assert.equal((await fetch(url)).status, 429);
    const [connection] = await accepted;
    socket.destroy();
    await once(connection, 'close');
    assert.equal(await free(service), false);
    for (const respond of waiting) respond('too late');
    await until(() => free(service));
    const responses = [fetch(url), fetch(url)];
    await until(() => waiting.length === 4);
    assert.equal(await free(service), false);
    waiting[3]('done');
    await until(() => free(service));
    waiting[2]('done');
    for (const response of responses) assert.equal(await (await response).text(), 'done');
  });

  test(`${framework}: an abandoned request is released after a timeout if its handler never responds`, async () => {
    const arrivals = new EventEmitter();
    const handle = () => new Promise(() => arrivals.emit('request'));
    const policy = { limits: [{ name: 'busy', concurrency: 1 }] };
    const { service, port } = await start(policy, { abandonedTimeoutMs: '20ms' }, handle);
    const socket = connect(port, '127.0.0.1');
    socket.write('GET /api HTTP/1.1\r\nhost: shop\r\n\r\n');
    await once(arrivals, 'request');
    socket.destroy();
    await until(() => free(service));
  });

  test(`${framework}: a request is released if its client leaves while the body is read`, async () => {
    const { service, port, server } = await start(
      { limits: [{ name: 'busy', concurrency: 1 }] },
      { abandonedTimeoutMs: '1h' },
    );
    const socket = connect(port, '127.0.0.1');
    socket.write('POST /api HTTP/1.1\r\nhost: shop\r\ncontent-type: text/plain\r\ncontent-length: 9\r\n\r\nx');
    await once(server, 'request');
    await setImmediate();
    assert.equal(await free(service), false);
    socket.destroy();
    await until(() => free(service));
  });

  test(`${framework}: an entry point removes an outsider's lane and name, and sets its own lane`, async () => {
    const handle = ({ headers }) => `${currentLane()} ${laneAndRest(headers.baggage)} ${headers['quorate-caller']}`;
    const laneAndRest = (baggage) => baggage.split(',').sort();
    const policy = { callers: { verified: false, deny: ['crawler'] } };
    const inner = await start(policy, {}, handle);
    const entry = await start(policy, { entry: true, lane: ({ headers }) => headers['x-test'] }, handle);
    const post = async ({ url }, more) => {
      const headers = { baggage: 'k=v,lane=red', 'quorate-caller': 'web', ...more };
      // A body of many packets ends long after the middleware has run.
      return (await fetch(url, { method: 'POST', headers, body: 'x'.repeat(90_000) })).text();
    };
    assert.equal(await post(inner), 'red k=v,lane=red web');
    assert.equal(await post(entry, { 'x-test': 'blue' }), 'blue k=v,lane=blue undefined');
    assert.equal(await post(entry), 'null k=v undefined');
  });
}

test('node:http2: a cancelled stream is released while its connection stays', async (t) => {
  const service = name();
  const admit = middleware(client, service);
  const port = await listen(
    createHttp2Server((request, response) => admit(request, response, () => response.write('x'))),
  );
  await apply(service, { limits: [{ name: 'busy', concurrency: 1 }] });
  const session = connectHttp2(`http://127.0.0.1:${port}`);
  t.after(() => session.destroy());
  const stream = session.request();
  await once(stream, 'data');
  assert.equal(await free(service), false);
  stream.destroy();
  await until(() => free(service));
});

test('under mutual TLS, only a verified certificate names the caller', async () => {
  const service = name();
  const own = certificate('IP:127.0.0.1');
  const names = ['web', 'crawler', 'web'].map((one) => `URI:spiffe://quorate/ns/default/service/${one}`);
  const [web, crawler, unverified, nameless] = [...names, 'DNS:web'].map(certificate);
  await apply(service, { callers: { verified: false, allow: ['web'] } });
  const start = (tls, options) => {
    const admit = middleware(client, service, options);
    return listen(
      createHttpsServer({ ...own, ...tls }, (request, response) => admit(request, response, () => response.end())),
    );
  };
  const status = async (port, identity, caller = 'web') => {
    const headers = { 'quorate-caller': caller };
    const [response] = await once(
      get({ host: '127.0.0.1', port, ca: own.cert, agent: false, headers, ...identity }),
      'response',
    );
    return response.resume().statusCode;
  };
  const mutual = await start({
    requestCert: true,
    rejectUnauthorized: false,
    ca: [web.cert, crawler.cert, nameless.cert],
  });
  assert.equal(await status(mutual, web, 'crawler'), 200);
  for (const identity of [crawler, unverified, nameless, {}]) assert.equal(await status(mutual, identity), 403);
  assert.equal(await status(await start({}), {}), 200);
  assert.equal(await status(await start({}, { trustCallerHeader: false }), {}), 403);
  await apply(service, { callers: { verified: true } });
  assert.equal(await status(mutual, web), 200);
  assert.equal(await status(await start({}), {}), 403);
});

test('the application does not see a caller header that is not trusted', async () => {
  const own = certificate('IP:127.0.0.1');
  const web = certificate('URI:spiffe://quorate/ns/default/service/web');
  const seen = async (tls, options) => {
    const admit = middleware(client, name(), options);
    const handler = (request, response) =>
      admit(request, response, () => response.end(String(request.headers['quorate-caller'])));
    const port = await listen(createHttpsServer({ ...own, ...tls }, handler));
    const headers = { 'quorate-caller': 'admin' };
    const [response] = await once(
      get({ host: '127.0.0.1', port, ca: own.cert, agent: false, headers, ...web }),
      'response',
    );
    return (await response.toArray()).join('');
  };
  assert.equal(await seen({ requestCert: true, ca: web.cert }), 'default/web');
  assert.equal(await seen({}, { trustCallerHeader: false }), 'undefined');
});

test('undici verifies the name from the request, from the option, or else the service name', async (t) => {
  const service = name();
  const own = certificate(`DNS:${service},DNS:${service}.internal,DNS:other`);
  await register(
    service,
    await listen(createHttpsServer(own, ({ socket }, response) => response.end(socket.servername))),
  );
  const asked = async (options, init) => {
    const dispatcher = new Agent({ connect: { ca: own.cert } }).compose(interceptor(client, options));
    t.after(() => dispatcher.destroy());
    return (await request(`https://${service}/`, { ...init, dispatcher })).body.text();
  };
  const internal = { servername: (host) => `${host}.internal` };
  assert.equal(await asked(), service);
  assert.equal(await asked(internal), `${service}.internal`);
  assert.equal(await asked(internal, { servername: 'other' }), 'other');
  await assert.rejects(asked({}, { servername: 'wrong' }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
});

test('a closed client gives 503', async () => {
  const closed = open();
  const admit = middleware(closed, name());
  const port = await listen(createServer((request, response) => admit(request, response, () => response.end())));
  await closed.close();
  assert.equal((await fetch(`http://127.0.0.1:${port}/`)).status, 503);
});

test('without a tracer, the trace context is passed on unchanged', async () => {
  const [front, back] = [name(), name()];
  await httpInstance(back, ({ headers }, response) => response.end(`${headers.traceparent} ${headers.tracestate}`));
  const headers = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'vendor=1' };
  for (const adapter of Object.values(adapters)) {
    const port = await listen(frameworks.http(front, {}, async () => (await adapter()(`http://${back}/`)).text));
    const response = await fetch(`http://127.0.0.1:${port}/`, { headers });
    assert.equal(await response.text(), `${headers.traceparent} vendor=1`);
  }
});

test('a refusal that is passed on is marked with every form of headers, also over HTTP/2', async (t) => {
  const behind = name();
  await httpInstance(behind, (_, response) => response.writeHead(429, { 'quorate-refused': 'limited' }).end());
  const [admit, send] = [middleware(client, name()), adapters.fetch()];
  const forms = [undefined, { a: '1' }, ['a', '1'], [['a', '1']]];
  const handler = (request, response) =>
    admit(request, response, async () => {
      const headers = forms[request.url.slice(1)];
      response.statusCode = (await send(`http://${behind}/`)).status;
      if (headers) response.writeHead(response.statusCode, headers);
      response.end();
    });
  const port = await listen(createServer(handler));
  const session = connectHttp2(`http://127.0.0.1:${await listen(createHttp2Server(handler))}`);
  t.after(() => session.close());
  for (const [at, form] of forms.entries()) {
    const first = Object.fromEntries((await fetch(`http://127.0.0.1:${port}/${at}`)).headers);
    const [second] = await once(session.request({ ':path': `/${at}` }).resume(), 'response');
    for (const headers of [first, second]) {
      assert.deepEqual([headers['quorate-refused'], headers.a], ['limited', form && '1']);
    }
  }
});
