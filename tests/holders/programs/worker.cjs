// The Node.js worker and producer. Its argument is the SDK's directory; loops.py describes the settings, and
// loop_judge.py the lines.
const { appendFileSync, existsSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require(process.argv[2]);

const setting = (name) => process.env[`HOLDER_${name}`];
const PAUSE_MS = 50;
let turns = 0;

const now = () => Number(process.hrtime.bigint()) / 1e9;
const note = (event, detail = '', turn = 0) =>
  appendFileSync('steps', `${now()} ${setting('PROGRAM')} ${turn} ${event} ${detail}\n`);

async function work(guard, subject) {
  const turn = ++turns;
  note('begin', subject, turn);
  if (existsSync('failing')) {
    note('failed', '', turn);
    throw new Error('the database is away');
  }
  for (let count = 0, lost = false; count * PAUSE_MS < 1000 * setting('WORK'); count++) {
    if (!lost && guard.isLost) {
      lost = true;
      note('lost', '', turn);
      if (!setting('STUBBORN')) throw new Error('interrupted');
    }
    if (subject === 'poison' && count === 2) {
      note('kill');
      process.kill(process.pid, 'SIGKILL');
    }
    note('step', '', turn);
    await sleep(PAUSE_MS);
  }
  note('done', '', turn);
}

async function produce(queue) {
  for (const [item, value, delay] of setting('ITEMS').matchAll(/(\S+) (\S+)/g)) {
    note('put', item);
    await queue.put(value, { delayMs: 1000 * delay }).then(
      () => note('accepted', value),
      (error) => note('refused', `${value} ${error.code}`),
    );
    await sleep(1000 * setting('PACE'));
  }
}

function main() {
  const [client, name, ttlMs] = [new Client(), setting('GUARD'), 1000 * setting('TTL')];
  if (setting('LOOP') === 'schedule') {
    const options = { ttlMs, graceMs: 1000 * setting('GRACE'), overlap: Boolean(setting('OVERLAP')) };
    return client.schedule(name, setting('WHEN'), options).run((run) => work(run, run.scheduled / 1000));
  }
  const queue = client.queue(name, { ttlMs, maxDeliveries: setting('MAX_DELIVERIES') });
  if (setting('PROGRAM') === 'producer') return produce(queue);
  return queue.run((claim) => work(claim, String(claim.value)), { concurrency: setting('CONCURRENCY') });
}

note('ready');
main().then(() => note('quit', 'ok'));
