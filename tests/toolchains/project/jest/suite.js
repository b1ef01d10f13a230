// Each test file runs these, in a vm context of its own.
const { once } = require('node:events');
const { createServer } = require('node:http');
const axios = require('axios');
const { Client, NoEndpointsError, TimeoutError } = require('quorate');
const { createAdapter } = require('quorate/axios');
const { serve } = require('quorate/express');
const { createFetch } = require('quorate/fetch');
const { interceptor } = require('quorate/undici');
const { startServer } = require('quorate-server');
const undici = require('undici');

let server;
let client;
beforeAll(async () => {
  server = await startServer();
  client = new Client(server.endpoint);
});
afterAll(async () => {
  await client.close();
  await server.stop();
});

test('errors have their classes', async () => {
  await client.lock('ledger');
  await expect(client.lock('ledger', { timeoutMs: 0 })).rejects.toBeInstanceOf(TimeoutError);
  expect(() => client.pick('nobody')).toThrow(NoEndpointsError);
});

test('results compare as plain objects', async () => {
  await client.put('key', Uint8Array.of(1));
  expect(await client.get('key')).toMatchObject({ value: Buffer.of(1), lease: 0n });
});

test('a POST passes over a closed port, and the server drains', async () => {
  const http = createServer((request, response) => request.pipe(response)).listen(0, '127.0.0.1');
  await (await serve(http, client, 'shop', { weight: 1, check: () => true })).registered;
  const crashed = createServer().listen(0, '127.0.0.1');
  await once(crashed, 'listening');
  await client.register('shop', crashed.address().port, { weight: 65_535 });
  crashed.close();
  const response = await createFetch(client)('http://shop/', { method: 'POST', body: 'order' });
  expect(await response.text()).toBe('order');
  expect(
    (await axios.post('http://shop/', 'order', { adapter: createAdapter(client, axios), proxy: false })).data,
  ).toBe('order');
  const dispatcher = new undici.Agent().compose(interceptor(client));
  const { body } = await undici.request('http://shop/', { method: 'POST', body: Buffer.from('order'), dispatcher });
  expect(await body.text()).toBe('order');
  await dispatcher.destroy();
  await once(http.close(), 'close');
});

test('closing a client ends its loops and configurations quietly', async () => {
  const own = new Client(server.endpoint);
  await own.config('app/');
  const next = own.queue('mail').claims().next();
  await own.close();
  expect((await next).done).toBe(true);
});
