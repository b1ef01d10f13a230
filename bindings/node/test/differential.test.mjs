// An adapter changes nothing but the address. Each generated request is sent by the bare library to an address, and
// through the adapter to a name. The provider must receive the same, and the caller must get the same.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib';
import { createFetch } from 'quorate/fetch';
import { deadPort, listen, open, serviceAt, TOLERANT } from './governance.mjs';
import { IN_MEMORY, LIBRARIES, STREAMS } from './libraries.mjs';
import { within } from './server.mjs';

const TEXT = '{"jsonrpc":"2.0","method":"größe"}';
const BODIES = { ...IN_MEMORY, ...STREAMS };
const CODINGS = { gzip: gzipSync, deflate: deflateSync, br: brotliCompressSync, unknown: String };
const client = open({ caller: 'web', ...TOLERANT });

/** The exchange in progress. */
let current;

const RESPONSES = {
  status: (response, status) => response.writeHead(Number(status), 'Custom', { 'set-cookie': ['a', 'b'] }).end(TEXT),
  coded: (response, coding) => response.writeHead(200, { 'content-encoding': coding }).end(CODINGS[coding](TEXT)),
  corrupt: (response) => response.writeHead(200, { 'content-encoding': 'gzip' }).end(TEXT),
  sized: (response, size) => response.end(Buffer.alloc(Number(size), TEXT)),
  trailers(response) {
    response.writeHead(200).addTrailers({ sum: '7' });
    response.end(TEXT);
  },
  reset: (response) => response.destroy(),
  garbage: (response) => response.socket.end('not HTTP\r\n\r\n'),
  cut: (response) => response.writeHead(200, { 'content-length': 99 }).write('part', () => response.socket.end()),
  abort: () => current.abort(),
  events: (response) => response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: 1\n\n'),
  endless: (response) => response.write(Buffer.alloc(70_000)),
  redirect: (response, status, to) => response.writeHead(Number(status), { location: TARGETS[to](response.req) }).end(),
};

const TARGETS = {
  relative: () => '/done?a=1',
  absolute: ({ headers }) => `http://${headers.host}/done`,
  outside: () => `http://127.0.0.1:${outside}/done`,
  twice: () => '/redirect/307/outside',
  dead: () => `http://127.0.0.1:${refusing}/`,
  loop: ({ url }) => url,
  invalid: () => 'http://[',
  scheme: () => 'data:,x',
  credentials: () => `http://user:secret@127.0.0.1:${outside}/`,
  utf8: () => Buffer.from('/größe').toString('latin1'),
};

const digest = (text) => (text.length > 999 ? createHash('sha1').update(text).digest('hex') : text);

async function provide(request, response) {
  const { method, url, rawHeaders, socket } = request;
  const exchange = current;
  const body = await buffer(request).catch(() => null);
  if (body === null) return;
  const isOutside = socket.localPort === outside;
  const lines = rawHeaders.flatMap((name, at) =>
    at % 2 ? [] : `${exchange.foldsCase ? name.toLowerCase() : name}: ${rawHeaders[at + 1]}`,
  );
  const headers = lines.filter((line) => isOutside || line !== 'quorate-caller: default/web').sort();
  exchange.received.push({ isOutside, method, url, headers, body: digest(body.toString('latin1')) });
  response.sendDate = false;
  const [, kind, ...parameters] = url.split('/');
  if (exchange.failsFirst && exchange.received.length === 1) response.writeHead(500).end();
  else if (kind in RESPONSES) RESPONSES[kind](response, ...parameters);
  else response.end(TEXT);
}

const start = () => listen(createServer({ keepAliveTimeout: 600_000 }, provide));
const [first, second, outside] = [await start(), await start(), await start()];
const refusing = await deadPort();
const address = `127.0.0.1:${first}`;
const single = await serviceAt(client, first);
const pair = await serviceAt(client, first, second);
const halfDead = await serviceAt(client, first, refusing);
const dead = await serviceAt(client, refusing);

function describe(error) {
  const { name, code, message, cause, response } = error;
  // Node.js words an abort in two ways.
  return [error.constructor.name, name, code, name === 'AbortError' || message, cause?.code, response?.status];
}

/** What the provider received and the caller got, without addresses and multipart boundaries. */
async function observe(send, host, { path = '/', user = '', body = 'none', abort, reason, init, ...rest }) {
  const { Form, foldsCase, failsFirst, reuses, method = 'GET' } = rest;
  const controller = new AbortController();
  const seen = { received: [] };
  current = { ...seen, foldsCase, failsFirst, abort: () => controller.abort(reason) };
  const headers = { Authorization: 'secret', Cookie: 'a=1', 'X-Own': 'kept' };
  const options = { method, headers, body: BODIES[body](TEXT, Form), signal: controller.signal, ...init?.() };
  try {
    if (abort === 'before') current.abort();
    const sending = send(`http://${user}${host}${path}`, options);
    reuses?.(options);
    const { read, ...response } = await sending;
    seen.response = response;
    if (abort === 'unread') current.abort();
    const reading = read();
    if (abort === 'body') current.abort();
    seen.body = digest((await reading).toString('latin1'));
  } catch (error) {
    seen.error = describe(error);
  }
  const text = JSON.stringify(seen).replace(/127\.0\.0\.1:\d+|test-\d+-\d+/g, 'HOST');
  return JSON.parse(text.replace(/formdata-undici-[\w-]+|-boundary-[\w-]+/g, 'BOUNDARY'));
}

/** Every combination of the values. */
function product(axes) {
  const extend = (cases, [name, values]) => cases.flatMap((one) => values.map((value) => ({ ...one, [name]: value })));
  return Object.entries(axes).reduce(extend, [{}]);
}

const paths = (prefix, values) => values.map((value) => `${prefix}/${value}`);
const { keys } = Object;

const POSTS = product({ method: ['POST'], body: keys(BODIES) });

const REQUESTS = [
  ...product({ method: ['GET', 'HEAD', 'put', 'DELETE', 'PURGE', 'no token'], body: ['none', 'string'] }),
  ...product({ path: ['', '?a', '/?', '//x//y', '/a/../%2e/b', '/%2F%zz;a=@', '/ä ö?ü=|&ü="', '/a\\b#c'] }),
  { init: () => ({ mode: 'no-cors' }) },
  { user: 'us%40er:secret@' },
  { init: () => ({ headers: { 'bad name': 'x' } }) },
  { init: () => ({ headers: { empty: '', list: ['a', 'b'], number: 7, latin: 'ä' } }) },
  { init: () => ({ headers: new URLSearchParams('twice=1&twice=2').entries() }) },
  // Not bytes: the bare `fetch` of Node.js 20 fails to send them again.
  ...product({
    method: ['POST'],
    body: ['empty', 'large', 'Blob', 'FormData', 'Readable'],
    path: ['/redirect/307/relative'],
  }),
  ...product({ method: ['POST'], body: ['string'], path: paths('/redirect/308', keys(TARGETS)) }),
  ...product({
    method: ['POST', 'PUT'],
    body: ['string'],
    path: ['301/absolute', '302/outside', '303/twice', '300/relative'].map((one) => `/redirect/${one}`),
  }),
];

const RESULTS = [
  ...product({ path: paths('/status', [204, 304, 404, 500]) }),
  ...product({ path: [...paths('/coded', keys(CODINGS)), ...paths('/sized', [0, 65_536, 300_000])] }),
  ...product({ path: ['/corrupt', '/trailers', '/reset', '/garbage', '/cut'] }),
  { method: 'HEAD', path: '/coded/gzip' },
  ...product({ method: ['POST'], body: ['string', 'Blob', 'Readable'], path: ['/redirect/303/relative'] }),
];

const ABORTS = product({
  path: ['/abort'],
  abort: ['before', 'head'],
  reason: [undefined, 'text', new DOMException('late', 'TimeoutError')],
});
const LATE_ABORTS = product({ path: ['/events', '/endless'], abort: ['body', 'unread'] });

/** The variants of a library run only the cases in which they can differ from it. */
const SENDERS = ['fetch', 'fetch(Request)', 'undici.request', 'axios'];
const RECEIVERS = ['fetch', 'undici.request', 'undici.fetch', 'axios', 'axios, streaming'];

/** The options that only one family of libraries has. */
const OPTIONS = {
  fetch: [
    ...product({ redirect: ['manual', 'error'] }),
    { cache: 'no-store', keepalive: true },
    { referrer: 'http://localhost/page', referrerPolicy: 'unsafe-url' },
    { integrity: 'sha256-AAAA' },
  ],
  undici: [{ query: { a: [1, 2] } }, { headers: ['twice', '1', 'twice', '2'] }, { reset: true }],
  axios: [
    { params: { a: [1, 2], b: "ä '" } },
    { auth: { username: 'user', password: 'secret' } },
    { maxRedirects: 0, validateStatus: (status) => status === 200 },
    { sensitiveHeaders: ['x-own'] },
    { maxContentLength: 3 },
    { beforeRedirect: ({ headers }) => Object.assign(headers, { hop: '1' }) },
  ],
};

/** Runs `check` for each case, and reports all that fail. */
async function all(cases, check) {
  const failures = [];
  for (const one of cases) {
    await within(check(one)).catch(({ message }) => failures.push(`${JSON.stringify([one, one.init?.()])} ${message}`));
  }
  assert.ok(failures.length === 0, `${failures.length} of ${cases.length} cases differ:\n${failures.join('\n')}`);
}

for (const [title, { open, family, Form }] of Object.entries(LIBRARIES)) {
  const [bare, adapted] = [open(), open(client)];
  // A `Request` reveals the names of its headers only in lower case.
  const traits = { Form, foldsCase: title.includes('Request') };
  const expect = (one) => observe(bare, address, { ...one, ...traits });
  const compare =
    (...senders) =>
    async (one) => {
      const expected = await expect(one);
      for (const send of senders) assert.deepEqual(await observe(send, single, { ...one, ...traits }), expected);
    };

  test(`${title}: requests equal the bare library's`, async () => {
    const { received, body } = await expect({ method: 'PUT', body: 'string' });
    assert.deepEqual([received[0].body, body], Array(2).fill(Buffer.from(TEXT).toString('latin1')));
    // Whether the bare `fetch` sends the referrer of a `Request` depends on its version.
    const init = OPTIONS[family]
      .filter(({ referrer }) => !(referrer && traits.foldsCase))
      .map((options) => () => options);
    const optional = product({ init, path: ['/redirect/302/absolute/', '/redirect/302/twice/'] });
    await all(SENDERS.includes(title) ? [...POSTS, ...REQUESTS, ...optional] : POSTS, compare(adapted));
    assert.deepEqual(await observe(adapted, dead, {}), await observe(bare, `127.0.0.1:${refusing}`, {}));
  });

  test(`${title}: results equal the bare library's, also when they are inspected`, () => {
    // axios returns a response that it does not stream only when it has ended.
    const results = RECEIVERS.includes(title) ? [...RESULTS, ...(title === 'axios' ? [] : LATE_ABORTS)] : [];
    return all([...ABORTS, ...results], compare(adapted, open(client, { jsonRpc: true, classify() {} })));
  });

  test(`${title}: a body in memory is retried whole, and a stream is sent once`, () =>
    all(product({ method: ['PUT'], body: keys(BODIES) }), async (one) => {
      const isStream = one.body in STREAMS;
      const expected = await expect({ ...one, failsFirst: isStream });
      if (!isStream) expected.received.push(...expected.received);
      assert.deepEqual(await observe(adapted, pair, { ...one, ...traits, failsFirst: true }), expected);
    }));

  test(`${title}: a POST moves on from a refused connection, but not after a redirect`, async () => {
    await all(product({ method: ['POST'], body: ['string', 'FormData'], turn: [1, 2] }), async (one) => {
      assert.deepEqual(await observe(adapted, halfDead, { ...one, ...traits }), await expect(one));
    });
    for (const init of [undefined, () => ({ integrity: 'sha256-AAAA' })]) {
      const one = { method: 'POST', body: 'string', path: '/redirect/307/dead', init };
      assert.deepEqual(await observe(adapted, pair, { ...one, ...traits }), await expect(one));
    }
  });

  test(`${title}: a request that the library rejects is not retried`, async () => {
    const mistake = { fetch: { body: 'in a GET' }, undici: { body: 7 }, axios: { body: 'long', maxBodyLength: 1 } };
    const { picks } = client.metrics();
    await assert.rejects(adapted(`http://${pair}/`, mistake[family]));
    assert.ok(client.metrics().picks <= picks + 1);
  });

  test(`${title}: a stream reaches the provider before it ends`, async () => {
    const provider = createServer();
    const service = await serviceAt(client, await listen(provider));
    for (const headers of [{}, { 'content-length': '6' }]) {
      const body = new PassThrough();
      body.write('one');
      const sending = open(client, { jsonRpc: true })(`http://${service}/`, { method: 'POST', headers, body });
      const [request, response] = await within(once(provider, 'request'));
      body.end('two');
      response.end(await buffer(request));
      assert.equal(String(await (await sending).read()), 'onetwo');
    }
  });
}

test('fetch: the caller may reuse its options as soon as the call has begun', () => {
  const reuses = (options) => {
    options.headers['X-Own'] = 'changed';
    options.body.fill?.(0);
    options.body.append?.('late', '1');
  };
  return all(product({ method: ['PUT'], body: ['Buffer', 'URLSearchParams', 'FormData'] }), async (one) => {
    const { received } = await observe(LIBRARIES.fetch.open(), address, { ...one, reuses });
    const retried = await observe(LIBRARIES.fetch.open(client), pair, { ...one, reuses, failsFirst: true });
    assert.deepEqual(retried.received, [...received, ...received]);
  });
});

test('fetch: a Request can be sent once, and can serve as the options', async () => {
  const run = async (fetch, url) => {
    current = { received: [] };
    const request = new Request(url, { method: 'POST', body: TEXT });
    await fetch(url, request.clone());
    await fetch(request);
    const again = await fetch(request).catch(describe);
    return [request.bodyUsed, again, current.received];
  };
  assert.deepEqual(await run(createFetch(client), `http://${single}/`), await run(fetch, `http://${address}/`));
});
