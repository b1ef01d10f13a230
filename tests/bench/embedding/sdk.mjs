// Compares the CPU time per request of two processes, one with the SDK and one without.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';

const IN_FLIGHT = 10;
/** The optimizing compiler needs thousands of requests, and its threads count. */
const WARM_UP_ROUNDS = 12;
const ROUNDS = 11;

/** The body of every response. */
export const ITEM = { id: 7, name: 'kettle' };

/** Loads the SDK, and the libraries that its tests use. QUORATE_NODE_PACKAGE names another build's directory. */
const { QUORATE_NODE_PACKAGE: built } = process.env;
export const require = createRequire(built ? `${built}/` : new URL('../../../bindings/node/', import.meta.url));

/** Sends `count` requests with `get`, which returns the parsed body. */
export async function load(get, count) {
  const loop = async () => {
    for (let sent = 0; sent < count; sent += IN_FLIGHT) assert.equal((await get()).name, ITEM.name);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, loop));
}

/** In a measured process: announces `ready`, then answers each message with its CPU time, after `work(message)`. */
export function measured(ready, work) {
  process.on('disconnect', () => process.exit());
  process.on('message', async (count) => {
    await work?.(count);
    const { user, system } = process.cpuUsage();
    process.send(user + system);
  });
  process.send(ready);
}

async function start(args) {
  const child = fork(process.argv[1], args);
  child.on('exit', (code) => assert.equal(code, 0, `${args} has failed`));
  const [ready] = await once(child, 'message');
  return { child, ready, used: 0, costs: [] };
}

/** Runs this program twice, with the side before `args`, and prints the row. A round begins with `drive(ready)`. */
export async function compare(row, args, count, drive) {
  const sides = [await start(['ours', ...args]), await start(['peer', ...args])];
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
    for (const side of sides) {
      await drive?.(side.ready);
      side.child.send(count);
      const [used] = await once(side.child, 'message');
      if (round >= 0) side.costs.push((used - side.used) / count);
      side.used = used;
    }
  }
  for (const { child } of sides) child.disconnect();
  const [ours, peer] = sides.map(({ costs }) => Number(costs.sort((a, b) => a - b)[ROUNDS >> 1].toFixed(1)));
  console.log(JSON.stringify({ row, ours, peer, unit: 'µs' }));
}
