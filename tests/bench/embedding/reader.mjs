// Reads one service for views.py, and reports at each line of its input.
import assert from 'node:assert';
import { createInterface } from 'node:readline';
import { require } from './sdk.mjs';

const [how, name] = process.argv.slice(2);
const discovers = how === 'discover' || how === 'shared';
const options = how === 'shared' ? { shared: true } : undefined;
const CALLS = discovers ? 500 : 1;
const delays = [];
const saw = ({ metadata }) => delays.push(Number(process.hrtime.bigint()) / 1e9 - metadata.at);

const client = how === 'etcd' ? null : new (require('quorate').Client)();
await client?.discover(name);
if (how === 'watch') client.watchService(name).on('data', ({ added }) => added.forEach(saw));
if (how === 'etcd') {
  const etcd = new (require('etcd3').Etcd3)({ hosts: process.env.ETCD_ENDPOINT });
  const instances = new Map(Object.entries(await etcd.getAll().prefix(`${name}/`).json()));
  const watcher = await etcd.watch().prefix(`${name}/`).create();
  watcher.on('delete', ({ key }) => instances.delete(String(key)));
  watcher.on('put', ({ key, value }) => {
    const instance = JSON.parse(value);
    instances.set(String(key), instance);
    saw(instance);
  });
}

for await (const _ of createInterface(process.stdin)) {
  if (how === 'pick') client.pick(name).report('ok');
  if (how === 'hash') client.pick(name, { hash: 'user' }).report('ok');
  if (discovers) for (let n = 0; n < CALLS; n++) assert((await client.discover(name, options)).instances.length);
  const { user, system } = process.cpuUsage();
  console.log(JSON.stringify([(user + system) / CALLS, delays.splice(0)]));
}
