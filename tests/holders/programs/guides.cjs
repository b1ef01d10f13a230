// Background work as the guides write it, for the outage scenarios. Its argument is the SDK's directory.
const { appendFileSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require(process.argv[2]);

const setting = (name) => process.env[`HOLDER_${name}`];
const [program, name, recipe] = ['PROGRAM', 'GUARD', 'RECIPE'].map(setting);
const [client, timeoutMs] = [new Client(), 1000 * setting('TIMEOUT')];
let turn = 0;

const now = () => Number(process.hrtime.bigint()) / 1e9;
const note = (event, detail = '', of = turn) =>
  appendFileSync('steps', `${now()} ${program} ${of} ${event} ${detail}\n`);

/** The long turn cannot be interrupted. */
async function work(guard, inner) {
  const isLong = ++turn === 1 && setting('LONG_TURN') > 0;
  const deadline = now() + Number(setting(isLong ? 'LONG_TURN' : 'TURN'));
  note('begin', guard.key);
  while (now() < deadline && (isLong || !guard.signal.aborted) && !inner?.signal.aborted) {
    note('step');
    await sleep(50);
  }
  note('done');
}

/** Catches what an outage can cause. */
async function attempt(call) {
  const [before, began] = [turn, now()];
  try {
    await call();
    note(turn > before ? 'end' : 'found-done', 'ok');
  } catch (error) {
    if (!['lock_lost', 'unavailable', 'timeout'].includes(error.code)) throw error;
    if (turn > before) note('end', error.code);
    else note('gave-up', (now() - began).toFixed(1), 0);
  }
}

const lead = (leadership) =>
  setting('INNER')
    ? client.withLock(`inner-${name}`, (inner) => work(leadership, inner), { ttlMs: 4000, signal: leadership.signal })
    : work(leadership);

const recipes = {
  lock: () => attempt(() => client.withLock(name, work, { timeoutMs })),
  once: (scheduled) => attempt(() => client.runOnce(name, scheduled, work, { timeoutMs })),
  run: () => client.election(name).run(lead),
  async claim() {
    for await (const claim of client.queue(name).claims()) {
      await attempt(() => work(claim).then(() => claim.ack()));
    }
  },
};

async function main() {
  note('ready');
  for (let scheduled = 2e12; ; scheduled += 1000) await recipes[recipe](scheduled);
}

main().catch((error) => note('crash', JSON.stringify(String(error)), 0));
