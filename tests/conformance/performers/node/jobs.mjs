// The `run` of each recipe, with a job that follows a script.
import { Fields, given } from './lines.mjs';
import { named, things } from './things.mjs';

const FAILURE = new Error('the job failed');
const NO_ERROR = 12345;

export async function run_jobs(args) {
  const [client, recipe, name] = [named(args, 'client'), args.neededText('recipe'), args.neededText('name')];
  const [script, lanes] = [args.texts('script'), args.number('lanes') ?? 1];
  const options = given({ ttlMs: args.duration('ttl'), limits: given({ maxHoldMs: args.duration('max_hold') }) });
  const run = { calls: 0, key: '', stop: new AbortController() };
  things.set(args.neededText('as'), run);
  args.end();
  const job = async (guard) => {
    const call = ++run.calls;
    const act = script[call - 1] ?? script.at(-1);
    run.key = guard.key;
    if (act.startsWith('late')) await guard.waitLost();
    if (act === 'hang') await new Promise(() => {});
    if (act.endsWith('fail')) throw FAILURE;
    if (act === 'panic') throw NO_ERROR;
    return call;
  };
  const { signal } = run.stop;
  const recipes = {
    queue: () => client.queue(name, options).run(job, { signal, concurrency: lanes }),
    schedule: () => client.schedule(name, '1s', options).run(job, { signal }),
    partitions: () => client.partitions(name, { ...options, count: lanes }).run(job, { signal }),
    election: () => client.election(name, options).run(job, { signal }),
  };
  try {
    return new Fields(given({ result: await recipes[recipe]() }));
  } catch (error) {
    if (error === FAILURE || error === NO_ERROR) return new Fields({ failed: true });
    throw error;
  }
}

export async function jobs(args) {
  const [run, stops] = [things.get(args.neededText('run')), args.flag('stop')];
  args.end();
  if (stops) run.stop.abort();
  return new Fields({ calls: run?.calls ?? 0, key: run?.key ?? '' });
}
