// The views of a large service, which are converted only when a program reads them.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Client } from 'quorate';
import { name, server, until, within } from './server.mjs';

const { address } = await server();
const client = new Client(address);
after(() => client.close());

const ids = (all) => all.map(({ id }) => id);

async function large(service) {
  const held = await Promise.all(Array.from({ length: 600 }, (_, n) => client.register(service, `h:${1000 + n}`)));
  await until(async () => (await client.discover(service)).instances.length === 600);
  return held;
}

test("an event's view has the instances of its time, however late it is read", async () => {
  const service = name();
  const held = await large(service);
  const watch = client.watchService(service);
  await within(watch.next());
  const views = [];
  for (const registration of held.slice(0, 300)) {
    await registration.deregister();
    views.push((await within(watch.next())).value.view);
    if (views.length === 5) assert.equal(views[4].instances.length, 595);
  }
  watch.close();
  for (const index of [290, 0, 299, 3, 5, 261, 262, 263]) {
    assert.deepEqual(ids(views[index].instances), ids(held.slice(index + 1)));
  }
  views[299].instances[0].weight = 1;
  assert.equal(views[299].instances[0].weight, 1);
  assert.equal(views[298].instances[1].weight, 100);
  assert.deepEqual(structuredClone(views[7]), { ...views[7] });
});

test('shared views have one frozen list until the service changes', async () => {
  const service = name();
  const held = await large(service);
  const shared = async () => (await client.discover(service, { shared: true })).instances;
  const first = await shared();
  assert.equal(await shared(), first);
  assert.ok([first, first[0], first[0].metadata].every(Object.isFrozen));
  const { instances } = await client.discover(service);
  assert.deepEqual(instances, first);
  instances[0].metadata.mine = 'yes';
  await held[0].deregister();
  await until(async () => (await shared()).length === 599);
  assert.equal(first.length, 600);
});
