// Hedged requests in the HTTP and gRPC adapters.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { adapters, apply, grpcInstance, httpInstance, stub, unary } from './governance.mjs';
import { name, until } from './server.mjs';

/** The calls after which a route has a delay. */
const WARM = 16;

/** Warms a route. `held` gets the responses of its further requests, for the test to end. */
async function late(call, policy, method = 'OPTIONS') {
  const service = name();
  const held = [];
  let quick = WARM;
  const handler = (_, response) => (quick-- > 0 ? response.end() : held.push(response));
  for (let made = 0; made < 3; made++) await httpInstance(service, handler);
  await apply(service, { call: { attempts: 2, ...policy } });
  const send = (init) => call(`http://${service}/`, { method, body: 'x', ...init });
  for (let made = 0; made < WARM; made++) await send();
  return { send, held };
}

const closed = (response) => response.closed || once(response, 'close');

for (const [way, adapter] of Object.entries(adapters)) {
  test(`${way}: the first good response wins, or else the last`, async () => {
    for (const [order, statuses] of [
      ['1', [201]],
      ['0', [202]],
      ['10', [500, 202]],
      ['01', [500, 201]],
      ['01', [500, 500]],
    ]) {
      const { send, held } = await late(adapter({ hedge: true }));
      const result = send();
      await until(() => held.length === 2);
      assert.notEqual(held[0].socket.localPort, held[1].socket.localPort);
      for (const [at, status] of statuses.entries()) await closed(held[order[at]].writeHead(status).end('body'));
      assert.deepEqual(await result, { status: statuses.at(-1), text: 'body' });
      await Promise.all(held.map(closed));
      assert.equal(held.length, 2);
    }
  });

  test(`${way}: the caller's abort ends what is left of a hedged request`, async () => {
    const steps = [
      () => {},
      (_, copy) => copy.destroy(),
      // The first attempt wins, and its body never ends.
      (first, copy) => first.write('part') && closed(copy),
    ];
    // axios has no result before the end of the body.
    for (const step of way === 'axios' ? steps.slice(0, 2) : steps) {
      const { send, held } = await late(adapter(), { hedge: true });
      const caller = new AbortController();
      const rejected = assert.rejects(send({ signal: caller.signal }));
      await until(() => held.length === 2);
      await step(...held);
      caller.abort();
      await rejected;
      await Promise.all(held.map(closed));
    }
  });

  test(`${way}: only a read is hedged, and only on request`, async () => {
    for (const [method, hedge, policy] of [
      ['PUT', true, {}],
      ['OPTIONS', undefined, {}],
      ['OPTIONS', true, { hedge: false }],
    ]) {
      const { send, held } = await late(adapter({ hedge }), policy, method);
      const result = send();
      await until(() => held.length > 0);
      await setTimeout(150);
      held[0].end();
      assert.deepEqual([(await result).status, held.length], [200, 1]);
    }
  });
}

test('grpc: the first good response wins, or else the last, and a cancellation ends both', async () => {
  const failure = { code: 13 };
  const cases = [
    [([, copy]) => copy.reply(null, 'copy'), 'copy'],
    [([first]) => first.reply(null, 'first'), 'first'],
    [([first, copy]) => copy.reply(failure) ?? setTimeout(20).then(() => first.reply(null, 'first')), 'first'],
    [([first, copy]) => first.reply(failure) ?? setTimeout(20).then(() => copy.reply(null, 'copy')), 'copy'],
    [(held) => held.map(({ reply }) => reply(failure)), failure.code],
    [(_, call) => call.cancel(), 1],
  ];
  for (const [step, expected] of cases) {
    const service = name();
    const held = [];
    let quick = WARM;
    const handler = (call, reply) => {
      if (quick-- > 0) reply(null, '');
      else held.push({ reply, request: call.request, over: once(call, 'cancelled') });
    };
    for (let made = 0; made < 3; made++) await grpcInstance(service, handler);
    const shop = stub(service, {
      idempotent: true,
      labels: { 'quorate.safe_to_race': 'true' },
      hedge: true,
      retries: 1,
    });
    for (let made = 0; made < WARM; made++) await unary(shop);
    let call;
    const result = new Promise((resolve) => {
      call = shop.get('request', (error, reply) => resolve(error?.code ?? reply));
    });
    await until(() => held.length === 2);
    await step(held, call);
    assert.equal(await result, expected);
    // grpc-js emits this event at every end of a call.
    await Promise.all(held.map(({ over }) => over));
    assert.deepEqual(
      held.map(({ request }) => request),
      ['request', 'request'],
    );
  }
});
