// The Node.js owner of partitions. Its argument is the SDK's directory; partitioned.py describes the settings, and
// partition_judge.py the lines.
const { appendFileSync, existsSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require(process.argv[2]);

const setting = (name) => process.env[`HOLDER_${name}`];
const [PAUSE_MS, STEPS_PER_SAVE] = [200, 10];
let turns = 0;

const now = () => Number(process.hrtime.bigint()) / 1e9;
const note = (event, detail = '', turn = 0) =>
  appendFileSync('steps', `${now()} ${setting('PROGRAM')} ${turn} ${event} ${detail}\n`);

function save(partition, checkpoint, turn) {
  note('saving', checkpoint, turn);
  return partition.save(checkpoint).then(
    () => note('saved', checkpoint, turn),
    (error) => note('refused', error.code, turn),
  );
}

async function work(partition) {
  const turn = ++turns;
  note('begin', `${partition.name} ${partition.token} ${partition.checkpoint ?? 'none'}`, turn);
  for (let count = 0, deadline = Infinity, lost = false; ; count++) {
    if (deadline === Infinity && partition.stopping) {
      note('stopping', '', turn);
      deadline = now() + Number(setting('WORK'));
    }
    if (!lost && partition.isLost) {
      lost = true;
      note('lost', '', turn);
    }
    if (existsSync(`fail.${partition.name}`)) {
      note('failed', '', turn);
      throw new Error('the database is away');
    }
    if ((lost && !setting('STUBBORN')) || existsSync(`return.${partition.name}`)) break;
    note('step', '', turn);
    const isLast = deadline < Infinity && (now() >= deadline || existsSync('hurry'));
    if (isLast || count % STEPS_PER_SAVE === 0) await save(partition, `${partition.token}.${count}`, turn);
    if (isLast) break;
    await (partition.stopping ? sleep(PAUSE_MS) : partition.waitStopping(PAUSE_MS));
  }
  note('done', '', turn);
}

/** Tries until the servers answer. */
async function edit(group, action, names) {
  note(action, names);
  for (;;) {
    try {
      await group[action](names.split(' '));
      return note(action === 'add' ? 'added' : 'removed', names);
    } catch {
      await sleep(PAUSE_MS);
    }
  }
}

const graceMs = 1000 * setting('GRACE');
const group = new Client().partitions(setting('GUARD'), {
  count: Number(setting('COUNT')) || undefined,
  ttlMs: 1000 * setting('TTL'),
  weight: setting('WEIGHT'),
  handoverTimeoutMs: 1000 * setting('HANDOVER_TIMEOUT'),
  ...(graceMs && { worker: setting('WORKER'), graceMs }),
});
note('ready');
(setting('EDIT') ? edit(group, setting('EDIT'), setting('NAMES')) : group.run(work)).then(() => note('quit', 'ok'));
