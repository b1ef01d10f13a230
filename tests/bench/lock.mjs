// Prints the seconds to acquire and to release an uncontended lock, one line per lock.
import { Client } from '../../bindings/node/dist/index.mjs';

const LOCKS = 1000;

const client = new Client(process.argv[2]);
await client.connected();
const acquired = [];
const released = [];
for (let count = 0; count < LOCKS; count += 1) {
  const began = performance.now();
  const guard = await client.lock('bench/alone');
  const held = performance.now();
  await guard.unlock();
  acquired.push(held - began);
  released.push(performance.now() - held);
}
console.log(acquired.map((ms, count) => `${ms / 1e3} ${released[count] / 1e3}`).join('\n'));
await client.close();
