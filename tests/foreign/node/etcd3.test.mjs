// Node's etcd3, unmodified, against the member of three that QUORATE_FOREIGN_ENDPOINT names.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { Etcd3, EtcdLockFailedError } from 'etcd3';

const hosts = process.env.QUORATE_FOREIGN_ENDPOINT;
const root = new Etcd3({ hosts, grpcOptions: { 'grpc.enable_http_proxy': 0 } });
const client = root.namespace(`${randomUUID()}/`);
after(() => root.close());

test('keys are put, read and deleted', async () => {
  await client.put('k/a').value('1');
  await client.put('k/b').value('2');
  assert.deepEqual(await client.getAll().prefix('k/').strings(), { 'k/a': '1', 'k/b': '2' });
  assert.equal((await client.delete().prefix('k/')).deleted, '2');
  assert.equal(await client.get('k/a').string(), null);
});

test('transactions that conflict lose no update', async () => {
  const increment = async (tx) => tx.put('count').value((await tx.get('count').number()) + 1);
  await Promise.all([1, 2, 3, 4].map(() => client.stm({ retries: 10 }).transact(increment)));
  assert.equal(await client.get('count').number(), 4);
});

test('a lease is renewed, and a watch sees its key go with it', async () => {
  const lease = client.lease(600);
  await lease.put('leased').value('v');
  assert.equal((await lease.keepaliveOnce()).TTL, '600');
  const watcher = await client.watch().key('leased').withPreviousKV().create();
  const [[, previous]] = await Promise.all([once(watcher, 'delete'), lease.revoke()]);
  assert.equal(previous.value.toString(), 'v');
  await watcher.cancel();
});

test('a lock has one holder', async () => {
  const held = await client.lock('lock').acquire();
  await assert.rejects(client.lock('lock').acquire(), EtcdLockFailedError);
  await held.release();
  assert.equal(await client.lock('lock').do(() => 'mine'), 'mine');
});

test('candidates lead one after the other', async () => {
  const election = client.election('election');
  for (const name of ['first', 'second']) {
    const campaign = await election.campaign(name).wait();
    assert.deepEqual(Object.values(await client.getAll().prefix('election/').strings()), [name]);
    await campaign.resign();
  }
});

test('the cluster shows itself', async () => {
  const { members } = await root.cluster.memberList({});
  const { leader } = await root.maintenance.status();
  assert.equal(members.length, 3);
  assert.ok(members.some((member) => member.ID === leader));
});
