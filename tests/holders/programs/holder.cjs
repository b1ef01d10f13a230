// The Node.js holder. Its argument is the SDK's directory; scenario.py describes the settings, and judge.py the lines.
const { appendFileSync, existsSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Worker, isMainThread } = require('node:worker_threads');

const setting = (name) => process.env[`HOLDER_${name}`];
const [program, name, recipe, shape, stop] = ['PROGRAM', 'GUARD', 'RECIPE', 'SHAPE', 'STOP'].map(setting);
const ttl = { ttlMs: 1000 * setting('TTL') };
const PAUSE_MS = 50;
let turn = 0;
let remaining = [];

const now = () => Number(process.hrtime.bigint()) / 1e9;
const note = (event, detail = '') => appendFileSync('steps', `${now()} ${program} ${turn} ${event} ${detail}\n`);
const isStopping = () => existsSync(`${program}.stop`);

async function waitForStop() {
  while (!isStopping()) await sleep(PAUSE_MS);
}

/** Makes the steps of one turn, and yields after each whether a fenced write is due. */
function* steps(guard) {
  turn++;
  note('begin', guard.key);
  let deadline = now() + Number(setting('LONGEST_TURN'));
  for (let count = 0, lost = false; ; count++) {
    if (!lost && guard.isLost) {
      lost = true;
      note('lost');
    }
    if (lost || isStopping()) deadline = Math.min(deadline, now() + Number(setting('LINGER')));
    if (now() >= deadline) return;
    note('step');
    yield setting('FENCED') && count % 5 === 0;
  }
}

async function work(guard) {
  remaining = steps(guard);
  for (const writes of remaining) {
    try {
      if (writes) note('wrote', (await guard.put('fenced', '')).revision);
    } catch (error) {
      // In the other recipes, only the block's end may report a loss.
      if (recipe === 'run') throw error;
    }
    await sleep(PAUSE_MS);
  }
  note('done');
  if (stop === 'exit-after-work' && isStopping()) {
    note('end', 'exit');
    process.exit();
  }
}

function finishAtExit() {
  for (const _ of remaining) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
}

async function block(guard) {
  await work(guard);
  await guard[Symbol.asyncDispose]();
}

const recipes = {
  lock: (client) => client.lock(name, ttl).then(block),
  permit: (client) => client.semaphore(name, setting('LIMIT'), ttl).then(block),
  leadership: (client) => client.election(name, ttl).campaign('').then(block),
  run: (client) => client.election(name, ttl).run(work),
  claim: (client) => client.queue(name, ttl).process(work),
  once: (client) => client.runOnce(name, 2e12, work, ttl),
};

async function contend() {
  if (shape === 'exit-handler-before') process.on('exit', finishAtExit);
  const { Client, QuorateError } = require(process.argv[2]);
  const client = new Client();
  if (shape === 'exit-handler-after') process.on('exit', finishAtExit);
  if (stop === 'close') waitForStop().then(() => client.close());
  if (stop === 'close-in-handler') process.on('SIGTERM', () => client.close());
  note('ready');
  for (;;) {
    const before = turn;
    let outcome = 'ok';
    try {
      await recipes[recipe](client);
    } catch (error) {
      if (!(error instanceof QuorateError)) return note('crash', JSON.stringify(String(error)));
      outcome = error.code;
    }
    if (recipe === 'run') return note('quit', outcome);
    if (turn > before) note('end', outcome);
    if (isStopping()) return;
    await sleep(5 * PAUSE_MS);
  }
}

if (isMainThread && setting('GRACEFUL')) for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => {});
if (isMainThread && stop === 'exit-under-work') waitForStop().then(() => process.exit());
if (isMainThread && shape === 'worker-thread') new Worker(__filename, { argv: process.argv.slice(2) });
else contend();
