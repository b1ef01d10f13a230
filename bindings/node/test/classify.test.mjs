// The options `jsonRpc` and `classify` of the HTTP adapters.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { Pick } from 'quorate';
import { apply, client, httpInstance, listen, open, serviceAt, TOLERANT, versions } from './governance.mjs';
import { IN_MEMORY, LIBRARIES } from './libraries.mjs';
import { name } from './server.mjs';

const message = (fields) => JSON.stringify({ jsonrpc: '2.0', id: 1, ...fields });
const failure = (code) => message({ error: { code, message: 'no' } });
const RESULT = message({ result: 7 });
const start = (handler) => listen(createServer({ keepAliveTimeout: 600_000 }, handler));
const post = async (send, service, body = message({ method: 'get' })) =>
  String(await (await send(`http://${service}/`, { method: 'POST', body })).read());

const tolerant = open(TOLERANT);
const strict = open({
  balancer: { slow_start_window_ms: 0, breaker_backoff_ms: 600_000, breaker_max_backoff_ms: 600_000 },
  algorithm: 'weighted_round_robin',
});

/** The next responses of the service `scripted`, as `[body, headers, status]`. */
const script = [];
const play = (_, response) => {
  const [body, headers, status = 200] = script.shift() ?? [];
  response.writeHead(status, headers).end(body);
};
const scripted = await serviceAt(tolerant, await start(play), await start(play));
const [failing, working] = await Promise.all(
  [failure(-32603), RESULT].map((body) => start((_, response) => response.end(body))),
);

const routed = name();
for (const version of ['1', '2']) await httpInstance(routed, (_, response) => response.end(version), { version });
await apply(
  routed,
  versions({ name: 'reports', match: { labels: { 'rpc.method': ['report'] } }, to: [{ subset: 'canary' }] }),
);

for (const title of ['fetch', 'fetch(Request)', 'undici.request', 'undici.fetch', 'axios']) {
  const adapter = LIBRARIES[title].open;

  test(`${title}: routes see the JSON-RPC method, by opt-in`, async () => {
    const [send, report] = [adapter(client, { jsonRpc: true }), message({ method: 'report' })];
    for (const kind of ['string', 'large', 'ArrayBuffer', 'bytes of another context', 'Blob']) {
      assert.equal(await post(send, routed, IN_MEMORY[kind](report)), '2', kind);
    }
    for (const body of [undefined, 'not JSON', '']) assert.equal(await post(send, routed, body), '1');
    assert.equal(await post(adapter(client), routed, report), '1');
    assert.equal(await post(adapter(client, { jsonRpc: true, labels: { 'rpc.method': 'own' } }), routed, report), '1');
  });

  test(`${title}: an instance that fails in 200 responses stops drawing calls`, async () => {
    const failures = async (options) => {
      const [send, service] = [adapter(strict, options), await serviceAt(strict, failing, working)];
      let count = 0;
      for (let call = 0; call < 24; call++) if ((await post(send, service)) !== RESULT) count++;
      return count;
    };
    assert.ok((await failures({})) > 5);
    assert.equal(await failures({ jsonRpc: true }), 5);
  });

  test(`${title}: classify goes before JSON-RPC's errors, and those before the status`, async (t) => {
    const { mock } = t.mock.method(Pick.prototype, 'finish');
    const send = adapter(tolerant, { jsonRpc: true, classify: ({ headers }) => headers['x-outcome'] });
    const gzip = { 'content-encoding': 'gzip' };
    for (const [outcome, ...response] of [
      ['ok', RESULT],
      ['ok', failure(-32601)],
      ['fail', failure(-32000).padEnd(65_536)],
      ['ok', failure(-32000).padEnd(65_537)],
      ['fail', gzipSync(failure(-32603)), gzip],
      ['ok', gzipSync(failure(-32603).padEnd(65_537)), gzip],
      ['ok', failure(-32603), { 'content-type': 'text/event-stream' }],
      ['ok', failure(-32603), { 'X-Outcome': 'ok' }, 500],
      ['timeout', failure(-32603), {}, 504],
      ['timeout', RESULT, { 'X-Outcome': 'timeout' }],
    ]) {
      mock.resetCalls();
      script.push(response);
      await post(send, scripted);
      assert.deepEqual(
        mock.calls.map((call) => call.arguments[0].outcome),
        [outcome],
        String(response).slice(0, 80),
      );
    }
  });

  test(`${title}: a classified failure is retried if the request is idempotent`, async () => {
    const seen = [];
    const classify = ({ status, body }) => {
      seen.push(`${status} ${body}`);
      body.fill(0);
      return status === 202 ? 'fail' : null;
    };
    script.push(['busy', {}, 202], ['done']);
    const { read } = await adapter(tolerant, { classify })(`http://${scripted}/`, {});
    assert.deepEqual([String(await read()), seen], ['done', ['202 busy', '200 done']]);
  });

  test(`${title}: a faulty classify fails the call, and does not count against the instance`, async (t) => {
    const { mock } = t.mock.method(Pick.prototype, 'finish');
    for (const [classify, expected] of [
      [() => assert.fail('own error'), /own error/],
      [() => 'failed', /classify returned failed/],
      [() => 'connect_fail', /classify returned connect_fail/],
    ]) {
      const sending = adapter(tolerant, { classify })(`http://${scripted}/`, {});
      await assert.rejects(sending, (error) => expected.test((error.cause ?? error).message));
    }
    assert.deepEqual(new Set(mock.calls.map((call) => call.arguments[0].outcome)), new Set(['cancelled']));
    for (const options of [{ classify: 'fail' }, { jsonRpc: 'false' }]) {
      assert.throws(() => adapter(client, options), { code: 'invalid_argument' });
    }
  });

  test(`${title}: the policy's timeout and the caller's signal end the wait for a body`, async () => {
    const service = name();
    await httpInstance(service, (_, response) => response.write('{'));
    const send = adapter(client, { jsonRpc: true });
    await assert.rejects(send(`http://${service}/`, { signal: AbortSignal.timeout(50) }), /aborted|canceled/);
    await apply(service, { call: { timeout: '50ms' } });
    await assert.rejects(post(send, service), (error) => (error.cause ?? error).name === 'TimeoutError');
  });
}
