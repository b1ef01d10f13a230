// A gRPC channel to a name behaves as one to an address, however many workers have registered that address.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import { Pick } from 'quorate';
import { clientInterceptor, registerResolver } from 'quorate/grpc';
import { grpcInstance, open, Shop, stub, TOLERANT, unary } from './governance.mjs';
import { name, until } from './server.mjs';

const metadataOf = grpc.Metadata.fromHttp2Headers;

function fields(metadata) {
  const { date: _date, 'quorate-caller': _caller, ...rest } = metadata.toJSON();
  return rest;
}

test("calls and results equal the bare channel's", async (t) => {
  let seen;
  let call;
  const handle = async (served, reply) => {
    const requests = served.request ?? (await served.toArray());
    seen.received.push([requests, fields(served.metadata), served.getDeadline() < Number.POSITIVE_INFINITY]);
    const [ending] = served.metadata.get('ending');
    const metadata = metadataOf({ trailer: 'last' });
    if (ending === 'cancel') return call.cancel();
    if (ending !== 'early error') served.sendMetadata(metadataOf({ header: 'first' }));
    const error = ending === 'ok' ? null : { code: grpc.status.UNAVAILABLE, details: 'größe', metadata };
    if (reply) return reply(error, 'reply', metadata);
    if (error) return served.emit('error', error);
    for (const item of ['one', '', 'three']) served.write(item);
    served.end(metadata);
  };
  const observe = async (shop, rpc, ending, request) => {
    seen = { received: [], replies: [] };
    const metadata = metadataOf({ ending, twice: ['1', '2'], 'own-bin': 'AP8=' });
    const options = request === 'short' ? { deadline: Date.now() + 600_000 } : {};
    const done = (error, reply) => seen.replies.push(error?.message ?? reply);
    if (rpc === 'upload') call = shop.upload(metadata, options, done).end(request);
    else if (rpc === 'get') call = shop.get(request, metadata, options, done);
    else
      call = shop
        .list(request, metadata, options)
        .on('error', done)
        .on('data', (item) => done(null, item));
    call.on('metadata', (received) => seen.replies.push(fields(received)));
    const ended = rpc === 'list' && ending === 'ok' && once(call, 'end');
    const status = await new Promise((resolve) => call.on('status', resolve));
    await ended;
    return { ...seen, ...status, metadata: fields(status.metadata) };
  };
  const service = name();
  const { port } = await grpcInstance(service, { get: handle, list: handle, upload: handle });
  const bare = new Shop(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  t.after(() => bare.close());
  const named = [stub(service, null), stub(service, { idempotent: true })];
  for (const rpc of ['get', 'list', 'upload']) {
    for (const ending of ['ok', 'early error', 'late error', 'cancel']) {
      for (const request of ['short', 'ä'.repeat(50_000)]) {
        const expected = await observe(bare, rpc, ending, request);
        assert.equal(expected.received.length, 1);
        for (const shop of named) assert.deepEqual(await observe(shop, rpc, ending, request), expected);
      }
    }
  }
});

test('the workers at one address have one connection, one share and one attempt', async (t) => {
  const service = name();
  const client = open(TOLERANT);
  registerResolver(client, grpc, 'workers');
  const peers = new Set();
  const failures = [];
  for (const [host, workers] of [
    ['a', 12],
    ['b', 1],
  ]) {
    const { port } = await grpcInstance(name(), {
      get(call, reply) {
        peers.add(`${host} ${call.getPeer()}`);
        reply(null, host);
      },
      report(_, reply) {
        failures.push(host);
        reply({ code: grpc.status.UNAVAILABLE });
      },
    });
    for (let pid = 1; pid <= workers; pid++)
      await client.register(service, `127.0.0.1:${port}`, { id: `127.0.0.1:${port}#${pid}` });
  }
  await until(() => client.service(service).view?.instances.length === 13);
  const { mock } = t.mock.method(Pick.prototype, 'finish');
  const shops = [[], [clientInterceptor(client, grpc, { idempotent: true })]].map(
    (interceptors) => new Shop(`workers:///${service}`, grpc.credentials.createInsecure(), { interceptors }),
  );
  for (const shop of shops) {
    t.after(() => shop.close());
    const connected = new Set();
    await until(async () => connected.add(await unary(shop)).size === 2);
    mock.resetCalls();
    let share = 0;
    for (let count = 0; count < 40; count++) if ((await unary(shop)) === 'a') share++;
    assert.ok(Math.abs(share - 20) <= 2, `12 workers took ${share} of 40 calls`);
    assert.equal(mock.callCount(), 40);
  }
  assert.equal(peers.size, 2);
  await assert.rejects(unary(shops[1], 'report'));
  assert.deepEqual(failures.sort(), ['a', 'b']);
});
