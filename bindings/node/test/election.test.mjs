// `election.run`, and what a program sees of an outage.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'quorate';
import { name, server, until, within } from './server.mjs';

const member = await server();
const client = new Client(member.address);
after(() => client.close());

const stopped = ({ signal }) => sleep(600_000, undefined, { signal, ref: false });

test('run settles like its function, and resigns', async () => {
  const election = client.election(name());
  assert.equal(await election.run(async () => `${(await election.leader()).value}`, { value: 'me' }), 'me');
  assert.equal(await election.leader(), null);
  // A retryable error of the function is no reason to campaign again.
  await assert.rejects(
    election.run(() => client.pick(name())),
    { code: 'no_endpoints' },
  );
  assert.equal(await election.leader(), null);
  await assert.rejects(election.run('work'), { code: 'invalid_argument' });
});

test('after a loss, run waits for its function and campaigns again', async () => {
  const election = client.election(name());
  const leaders = [];
  const endings = [
    stopped,
    (leadership) => leadership.put(name(), 'too late'),
    async (leadership) => {
      await stopped(leadership).catch(() => {});
      leaders.push(await election.leader(), await election.leader());
      return 'discarded';
    },
  ];
  const result = election.run(async (leadership) => {
    if (endings.length === 0) return 'finished';
    await client.delete(leadership.key);
    return endings.shift()(leadership);
  });
  assert.equal(await within(result), 'finished');
  assert.deepEqual(leaders, [null, null]);
});

test('a signal or closing the client stops the function and the waiting candidates', async () => {
  const [own, controller] = [new Client(member.address), new AbortController()];
  for (const [code, stop, options] of [
    ['cancelled', () => controller.abort(), { signal: controller.signal }],
    ['closed', () => own.close()],
  ]) {
    const election = own.election(name());
    const work = (leadership) => Promise.all([stopped(leadership), stop()]);
    await within(Promise.all([1, 2].map(() => assert.rejects(election.run(work, options), { code }))));
    await until(async () => (await client.election(election.name).leader()) === null);
  }
});

test('the signal is aborted by the time that waitLost reports a loss, with the error of the event', async () => {
  for (let round = 0; round < 10; round++) {
    const leadership = await client.election(name()).campaign('');
    const isAborted = leadership.waitLost().then(() => signal.aborted);
    const { signal } = leadership;
    const event = new Promise((resolve) => leadership.once('lost', resolve));
    await client.delete(leadership.key);
    assert.ok(await isAborted);
    assert.equal(await within(event), signal.reason);
  }
});

test('run leads again after an outage, which connectionState shows', async () => {
  const own = new Client(member.address, { requestTimeoutMs: 1_000 });
  assert.equal(own.connectionState, 'idle');
  let restarted;
  const result = own.election(name(), { ttlMs: 2_000 }).run(async ({ signal }) => {
    if (restarted) return restarted;
    await Promise.all([once(signal, 'abort'), member.kill()]);
    restarted = (async () => {
      // Long enough for a campaign to fail.
      for (let count = 0; count < 3; count++) await assert.rejects(own.get('key'));
      const state = own.connectionState;
      await member.start();
      return state;
    })();
  });
  assert.equal(await result, 'disconnected');
  assert.equal(own.connectionState, 'connected');
  await own.close();
  assert.equal(own.connectionState, 'closed');
});
