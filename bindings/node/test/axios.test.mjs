// What only the adapter for axios has. The differential and policy tests cover the rest.
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { createServer } from 'node:http';
import * as https from 'node:https';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import axios from 'axios';
import { Client, callContext, NoEndpointsError, Pick } from 'quorate';
import { createAdapter } from 'quorate/axios';
import { apply, certificate, client, httpInstance, listen, register } from './governance.mjs';
import { name } from './server.mjs';

const create = (service, from = client) =>
  axios.create({ baseURL: `http://${service}`, adapter: createAdapter(from, axios) });

/** Redirects to the parameter `to`, or else describes the request. */
function echo({ url, headers }, response) {
  const location = new URL(url, 'http://any').searchParams.get('to');
  if (location) response.writeHead(307, { location }).end();
  else response.end(JSON.stringify({ url, ...headers }));
}

test('interceptors see one request by name, and can repeat it', async () => {
  const service = name();
  const statuses = [500, 401, 200];
  const handler = async (request, response) => response.writeHead(statuses.shift()).end(await text(request));
  for (let count = 0; count < 2; count++) await httpInstance(service, handler);
  const http = create(service);
  const seen = [];
  http.interceptors.response.use(null, (error) => {
    const { config, response } = error;
    seen.push([error instanceof axios.AxiosError, http.getUri(config), config.headers.has('host'), response.data]);
    return http(config);
  });
  assert.deepEqual((await http.put('/items', { amount: 5 })).data, { amount: 5 });
  assert.deepEqual(seen, [[true, `http://${service}/items`, false, { amount: 5 }]]);
});

test("Quorate's errors are errors of axios", async () => {
  const error = await create(name())
    .get('/items')
    .catch((thrown) => thrown);
  assert.ok(error instanceof axios.AxiosError && error.cause instanceof NoEndpointsError);
  assert.deepEqual([error.code, error.config.url], ['no_endpoints', '/items']);
  assert.throws(() => createAdapter(client, axios.create()), { code: 'invalid_argument' });
});

test('timeout, signal and cancelToken are final, also while the service is being discovered', async (t) => {
  const service = name();
  const [port] = [await httpInstance(service, () => {}), await httpInstance(service, () => {})];
  await apply(service, { call: { timeout: '10m' } });
  const offline = new Client(`127.0.0.1:${port}`, { requestTimeoutMs: 600_000 });
  t.after(() => offline.close());
  await client.service(service).findHost();
  const { mock } = t.mock.method(Pick.prototype, 'finish');
  for (const http of [create(service), create(service, offline)]) {
    await assert.rejects(http.get('/', { timeout: 20 }), { code: 'ECONNABORTED', message: 'timeout of 20ms exceeded' });
    await assert.rejects(http.get('/', { signal: AbortSignal.timeout(20) }), axios.isCancel);
    const cancelToken = new axios.CancelToken((cancel) => setImmediate(cancel, 'enough'));
    await assert.rejects(http.get('/', { cancelToken }), { code: 'ERR_CANCELED', message: 'enough' });
  }
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[0].outcome),
    ['timeout', 'timeout', 'cancelled'],
  );
});

test("the policy's timeout ends a streamed body, and leaves no listener on the signal", async () => {
  const service = name();
  await httpInstance(service, ({ url }, response) => (url === '/' ? response.end() : response.write('endless')));
  await apply(service, { call: { timeout: '10m' } });
  const { signal } = new AbortController();
  await create(service).get('/', { signal });
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
  await apply(service, { call: { timeout: '200ms' } });
  const reading = create(service)
    .get('/endless', { responseType: 'stream' })
    .then(({ data }) => text(data));
  await assert.rejects(reading, { code: 'ECONNABORTED', message: /policy's timeout/ });
});

test('the Host header, the certificate and the added headers hold within the service, and not beyond', async () => {
  const service = name();
  const own = certificate(`DNS:${service}`);
  await register(service, await listen(https.createServer(own, echo)));
  const outside = `127.0.0.1:${await listen(createServer(echo))}`;
  const config = { httpsAgent: new https.Agent({ ca: own.cert }), headers: { Baggage: 'own=1', Cookie: 'a=1' } };
  const seen = async (to) => {
    const { data } = await callContext({ lane: 'blue' }, () =>
      create(service).get(`https://${service}/`, { ...config, params: { to } }),
    );
    return [data.host, data['quorate-caller'], data.baggage.split(',').sort().join(), data.cookie];
  };
  for (const to of [undefined, '/next', `https://${service}/next`]) {
    assert.deepEqual(await seen(to), [service, 'default/web', 'lane=blue,own=1', 'a=1']);
  }
  assert.deepEqual(await seen(`http://${outside}/`), [outside, undefined, 'own=1', undefined]);
  assert.deepEqual(await seen(`http://${outside}/?to=https://${service}/`), [service, undefined, 'own=1', undefined]);
});

test('a proxy gets the address, unless NO_PROXY lists that or the service', async (t) => {
  const service = name();
  const port = await httpInstance(service, echo);
  const { env } = process;
  t.after(() => Object.assign(process, { env }));
  const http_proxy = `http://127.0.0.1:${await listen(createServer(echo))}`;
  for (const [NO_PROXY, expected] of [
    [`other,${service}:81`, `http://127.0.0.1:${port}/next`],
    [`other, ${service.toUpperCase()}`, '/next'],
    [`${service}:80`, '/next'],
    ['127.0.0.1', '/next'],
  ]) {
    process.env = { http_proxy, NO_PROXY };
    for (const path of ['/next', '/?to=/next']) {
      const { url, host } = (await create(service).get(path)).data;
      assert.deepEqual([url, host], [expected, service], NO_PROXY);
    }
  }
});
