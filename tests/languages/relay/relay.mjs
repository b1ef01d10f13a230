// The relay in Node.js: see test_relays.py. The argument is the adapter: `fetch` or `undici`.

import { createServer } from 'node:http';
import { createRequire } from 'node:module';

const require = createRequire(new URL('../../../bindings/node/', import.meta.url));
const { Client } = require('quorate');
const { createFetch } = require('quorate/fetch');
const { middleware } = require('quorate/http');
const { interceptor } = require('quorate/undici');
const undici = require('undici');

const client = new Client(process.env.QUORATE_ENDPOINTS, { requestTimeoutMs: 60_000 });
const dispatcher = new undici.Agent().compose(interceptor(client));
const send =
  process.argv[2] === 'fetch' ? createFetch(client) : (url, init) => undici.fetch(url, { ...init, dispatcher });

async function relay({ headers }) {
  if (headers['x-call'] === undefined) return headers['quorate-caller'];
  const [method, url] = headers['x-call'].split(' ');
  const user = headers['x-own-user'];
  const response = await send(url, { method, headers: user ? { 'x-user': user } : {} });
  await response.text();
  return String(response.status);
}

const admit = middleware(client, 'relay', { exempt: ['/exempt'] });
const server = createServer((request, response) =>
  admit(request, response, async () => {
    const text = await relay(request).catch(() => 'error');
    const { 'x-status': status = 200, 'x-mark': mark } = request.headers;
    response.statusCode = Number(status);
    if (mark) response.writeHead(response.statusCode, { 'Quorate-Refused': mark });
    response.end(text);
  }),
);
server.listen(0, '127.0.0.1', () => console.log(`relay on port ${server.address().port}.`));
