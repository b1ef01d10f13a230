// The Node.js worker whose jobs misbehave. Its argument is the SDK's directory; jobs.py describes the settings, and
// job_judge.py the lines.
const { appendFileSync, constants, openSync, readSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require(process.argv[2]);

const setting = (name) => process.env[`HOLDER_${name}`];
const [loop, name, story, act] = ['LOOP', 'GUARD', 'STORY', 'ACT'].map(setting);
const [ttlMs, maxHoldMs] = [1000 * setting('TTL'), 1000 * setting('MAX_HOLD')];
const [PAUSE_MS, STEPS_PER_WRITE] = [200, 5];
const orders = openSync(setting('PIPE'), constants.O_RDONLY | constants.O_NONBLOCK);
let turns = 0;

const now = () => Number(process.hrtime.bigint()) / 1e9;
const note = (event, detail = '', turn = 0) =>
  appendFileSync('steps', `${now()} ${setting('PROGRAM')} ${turn} ${event} ${detail}\n`);

function isOrdered() {
  try {
    return readSync(orders, Buffer.alloc(1)) > 0;
  } catch (error) {
    if (error.code !== 'EAGAIN') throw error;
    return false;
  }
}

/** Resolves to the seconds for which the job then makes steps. */
async function misbehave(turn) {
  note('act', act, turn);
  if (act === 'work') return Number(setting('SECONDS'));
  if (act === 'die') process.exit(0);
  if (act === 'fail') {
    note('failed', 'no input', turn);
    throw 'no input';
  }
  if (act === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000 * setting('SECONDS'));
  else await sleep(600_000);
  return 0;
}

async function job(guard, subject) {
  const [turn, isSide] = [++turns, subject === 'side'];
  note('begin', subject, turn);
  const isLong = !isSide && (loop === 'election' || (loop === 'partitions' && !(maxHoldMs && maxHoldMs < ttlMs)));
  for (let count = 0, deadline = Infinity, lost = false; ; count++) {
    if (!lost && guard.isLost) {
      lost = true;
      note('lost', '', turn);
    }
    if (deadline === Infinity) {
      if (lost || (count && (!isLong || guard.stopping))) break;
      if (!isSide && isOrdered()) deadline = (await misbehave(turn)) + now();
    }
    // A leader that returns would end `run`.
    if (now() >= deadline && (lost || loop !== 'election' || story !== 'switch')) break;
    note('step', '', turn);
    try {
      if (story === 'switch' && count % STEPS_PER_WRITE === 0) await guard.put('fenced', '');
    } catch (error) {
      note('failed', '', turn);
      throw error;
    }
    await sleep(PAUSE_MS);
  }
  note('done', '', turn);
}

const client = new Client();
const options = { ttlMs, limits: maxHoldMs ? { maxHoldMs } : undefined };
const concurrency = Number(setting('CONCURRENCY'));
const loops = {
  queue: () =>
    client
      .queue(name, { ...options, maxDeliveries: setting('MAX_DELIVERIES') })
      .run((claim) => job(claim, String(claim.value)), { concurrency }),
  schedule: () => client.schedule(name, '1s', options).run((run) => job(run, Number(run.scheduled))),
  partitions: () => client.partitions(name, { ...options, count: concurrency }).run((part) => job(part, part.name)),
  election: () => client.election(name, options).run((leadership) => job(leadership, 'leader')),
};
const side = () => client.schedule(`${name}-${setting('PROGRAM')}`, '1s', { ttlMs }).run((run) => job(run, 'side'));

if (setting('EXITS_IN_HANDLER')) process.on('SIGTERM', () => process.exit(0));
note('ready');
Promise.all([loops[loop](), setting('SIDE') && side()]).then(
  () => note('quit', 'ok'),
  (error) => {
    note('quit', error.code ? `${error.code} ${error.message}` : error);
    throw error;
  },
);
