// Prints the items per second of producers, or of workers whose function does nothing, on Quorate or on BullMQ.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { require } from '../embedding/sdk.mjs';

const [kind, address, name, task, ...numbers] = process.argv.slice(2);
const [items, lanes, processes] = numbers.map(Number);
const BULK = 1000;
const [VALUE, LAST] = ['x'.repeat(100), 'z'.repeat(100)];

function quorate() {
  const queue = new (require('quorate').Client)(address).queue(name);
  const last = Buffer.from(LAST);
  return {
    connect: () => queue.status(),
    put: (value) => queue.put(value),
    putAll: (values) => queue.putAll(values),
    work: (done) => queue.run((claim) => last.equals(claim.value) && done(), { concurrency: lanes }),
  };
}

function bullmq() {
  const { Queue, Worker } = require('bullmq');
  const [host, port] = address.split(':');
  const connection = { host, port: Number(port) };
  const [queue, opts] = [new Queue(name, { connection }), { removeOnComplete: true }];
  return {
    connect: () => queue.count(),
    put: (value) => queue.add('item', value, opts),
    putAll: (values) => queue.addBulk(values.map((data) => ({ name: 'item', data, opts }))),
    work: (done) => new Worker(name, async (job) => job.data === LAST && done(), { connection, concurrency: lanes }),
  };
}

const queue = { quorate, bullmq }[kind]();
await queue.connect();

async function bulk() {
  for (let count = 0; count < items; count += BULK) await queue.putAll(Array(BULK).fill(VALUE));
}

async function puts() {
  let left = items;
  const lane = async () => {
    while (left-- > 0) await queue.put(VALUE);
  };
  await Promise.all(Array.from({ length: lanes }, lane));
}

/** Fills the queue and starts the workers' processes. Returns the timed part, which ends when one has the last item. */
async function workers() {
  await bulk();
  await queue.put(LAST);
  const start = () => fork(process.argv[1], [kind, address, name, 'child', ...numbers]);
  const children = Array.from({ length: processes }, start);
  process.on('exit', () => children.map((child) => child.kill('SIGKILL')));
  await Promise.all(children.map((child) => once(child, 'message')));
  return () => Promise.race(children.map((child) => child.send('begin') && once(child, 'message')));
}

if (task === 'child') {
  process.send('connected');
  await once(process, 'message');
  await queue.work(() => process.send('done'));
} else {
  const timed = { bulk, puts }[task] ?? (await workers());
  const began = performance.now();
  await timed();
  console.log((1000 * items) / (performance.now() - began));
  process.exit();
}
