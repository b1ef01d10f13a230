// Sends POSTs by name on keep-alive connections until its input ends, and prints the distinct results.
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'quorate';
import { createFetch } from 'quorate/fetch';

const client = new Client();
const send = createFetch(client);
const results = new Set();
const post = async () => (await send('http://shop/', { method: 'POST', body: 'echoed' })).text();
console.log(await post());
client.watchService('shop').on('data', ({ view }) => view.instances.length || results.add('unlisted'));
process.stdin.resume();
await Promise.all(
  [1, 2, 3, 4].map(async (pause) => {
    while (!process.stdin.readableEnded) {
      results.add(await post().catch((error) => `${error} ${error.cause}`));
      await sleep(5 * pause);
    }
  }),
);
console.log([...results].join('\n'));
