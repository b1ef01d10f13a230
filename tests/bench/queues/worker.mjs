// Fills a queue, and prints the items per second of one worker whose function does nothing.
import { require } from '../embedding/rounds.mjs';

const [kind, address, lanes, round] = process.argv.slice(2);
const [concurrency, name] = [Number(lanes), `items-${lanes}-${round}`];
const ITEMS = 3000;
const VALUE = 'x'.repeat(100);

async function fill(put) {
  for (let count = 0; count < ITEMS; count += 100) await Promise.all(Array.from({ length: 100 }, put));
}

async function quorate() {
  const queue = new (require('quorate').Client)(address).queue(name);
  await fill(() => queue.put(VALUE));
  const [stop, began] = [new AbortController(), performance.now()];
  let done = 0;
  await queue.run(() => ++done === ITEMS && stop.abort(), { concurrency, signal: stop.signal });
  return performance.now() - began;
}

async function bullmq() {
  const { Queue, Worker } = require('bullmq');
  const [host, port] = address.split(':');
  const connection = { host, port: Number(port) };
  const queue = new Queue(name, { connection });
  await fill(() => queue.add('item', VALUE, { removeOnComplete: true }));
  const [began, worker] = [performance.now(), new Worker(name, async () => {}, { connection, concurrency })];
  let done = 0;
  await new Promise((resolve) => worker.on('completed', () => ++done === ITEMS && resolve()));
  const elapsed = performance.now() - began;
  await Promise.all([worker.close(), queue.close()]);
  return elapsed;
}

console.log((1000 * ITEMS) / (await { quorate, bullmq }[kind]()));
