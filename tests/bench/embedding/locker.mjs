// The same as locker.py, in Node.js.
import { createInterface } from 'node:readline';
import { require } from './sdk.mjs';

const [endpoint, name, ttl] = process.argv.slice(2);
const client = new (require('quorate').Client)(endpoint);
const now = () => Number(process.hrtime.bigint()) / 1e9;

let guard;
for await (const line of createInterface(process.stdin)) {
  if (line === 'lock') guard = await client.lock(name, { ttlMs: ttl * 1000 });
  const at = now();
  if (line === 'unlock') await guard.unlock();
  console.log(at);
}
await client.close();
