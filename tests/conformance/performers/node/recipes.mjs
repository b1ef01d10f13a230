// The operations of queues, barriers, scheduled runs, partitions and live configuration.
import { isUtf8 } from 'node:buffer';
import { Fields, given } from './lines.mjs';
import { hold, named, nothing, things } from './things.mjs';
import * as values from './values.mjs';

/** An operation that calls one method of the handle named by `key`, with no argument but a timeout. */
function method(key, name, respond = () => nothing) {
  return async (args, signal) => {
    const handle = named(args, key);
    const options = given({ timeoutMs: args.duration('timeout'), signal });
    args.end();
    return respond(await handle[name](options));
  };
}

const counted = (count) => new Fields({ count });

// Queues

export async function queue(args) {
  const client = named(args, 'client');
  const as = args.neededText('as');
  const name = args.neededText('name');
  const options = given({
    priority: args.flag('priority'),
    ttlMs: args.duration('ttl'),
    maxDeliveries: args.number('max_deliveries'),
    opensAtSize: args.number('opens_at_size'),
    opensOnItem: args.text('opens_on_item'),
    opensOnRelease: args.flag('opens_on_release'),
  });
  args.end();
  things.set(as, client.queue(name, options));
  return nothing;
}

export async function enqueue(args, signal) {
  const queue = named(args, 'queue');
  const value = args.needed('value');
  const options = given({
    priority: args.number('priority'),
    name: args.text('name'),
    idempotencyKey: args.text('idempotency_key'),
    delayMs: args.duration('delay'),
    signal,
  });
  args.end();
  const id = await queue.put(value, options);
  return new Fields({ added: id !== null, id: id ?? '' });
}

/** An operation that calls a method with the one argument that `read` returns. */
function passing(key, name, read, respond = () => nothing) {
  return async (args, signal) => {
    const [handle, argument] = [named(args, key), read(args)];
    args.end();
    return respond(await handle[name](argument, { signal }));
  };
}

const numbers = (args) => Array.from({ length: args.number('count') }, (_, index) => String(index));
const length = (list) => counted(list.length);
const found = (found) => new Fields({ found });

function listed(items) {
  if (items.length === 0) return new Fields({ items: 0 });
  const [{ id, holder, dueInMs }] = items;
  return new Fields({ items: items.length, id, has_holder: holder !== null, is_delayed: dueInMs !== null });
}

export const enqueue_all = passing('queue', 'putAll', numbers, length);
export const reject_claim = passing('holding', 'reject', (args) => args.text('last_error'));
export const postpone_claim = passing('holding', 'postpone', (args) => args.duration('delay'));
export const list_queues = passing('client', 'queues', (args) => ({ prefix: args.text('prefix') }), length);
export const queue_items = passing('queue', 'items', (args) => ({ state: args.text('state') }), listed);
export const retry_item = passing('queue', 'retry', (args) => args.text('id'), found);
export const remove_item = passing('queue', 'remove', (args) => args.text('id'), found);
export const pause_queue = method('queue', 'pause');
export const resume_queue = method('queue', 'resume');

export async function claim(args, signal) {
  const as = args.neededText('as');
  return method('queue', 'claim', (claim) => values.queueItem(claim, hold(as, claim)))(args, signal);
}

export async function dead_letters(args, signal) {
  const queue = named(args, 'queue');
  const options = given({ limit: args.number('limit'), signal });
  args.end();
  const items = await queue.deadLetters(options);
  const fields = new Fields({ items: items.length });
  for (const [index, item] of items.entries()) fields.putUnder(`item.${index}.`, values.queueItem(item));
  return fields;
}

export async function release_claim(args, signal) {
  const claim = named(args, 'holding');
  const options = given({ delayMs: args.duration('delay'), error: args.text('last_error'), signal });
  args.end();
  await claim.release(options);
  return nothing;
}

export async function run_queue(args) {
  const queue = named(args, 'queue');
  const stop = new AbortController();
  const options = given({
    concurrency: args.number('concurrency'),
    retryDelayMs: args.duration('retry_delay'),
    maxRetryDelayMs: args.duration('max_retry_delay'),
    signal: stop.signal,
  });
  args.end();
  let calls = 0;
  await queue.run((claim) => {
    calls++;
    if (String(claim.value) === 'fail') throw new Error('the job failed');
    if (String(claim.value) === 'stop') stop.abort();
  }, options);
  return new Fields({ calls });
}

export const ack = method('holding', 'ack');
export const release_queue = method('queue', 'release');
export const queue_status = method('queue', 'status', (status) => new Fields(status));
export const requeue_dead_letters = method('queue', 'requeueDeadLetters', counted);
export const purge_queue = method('queue', 'purge', counted);
export const reset_queue = method('queue', 'reset');

// Barriers and run once

const barrierOf = (args) => named(args, 'client').barrier(args.neededText('name'));

export async function hold_barrier(args, signal) {
  const barrier = barrierOf(args);
  const as = args.neededText('as');
  const options = given({ ttlMs: args.duration('ttl'), signal });
  args.end();
  return hold(as, await barrier.hold(options));
}

export async function set_barrier(args, signal) {
  const barrier = barrierOf(args);
  args.end();
  await barrier.set({ signal });
  return nothing;
}

export async function remove_barrier(args, signal) {
  const barrier = barrierOf(args);
  args.end();
  return new Fields({ removed: await barrier.remove({ signal }) });
}

export async function wait_barrier(args, signal) {
  const barrier = barrierOf(args);
  const options = given({ timeoutMs: args.duration('timeout'), signal });
  args.end();
  await barrier.wait(options);
  return nothing;
}

export async function enter(args, signal) {
  const ttl = given({ ttlMs: args.duration('ttl') });
  const barrier = named(args, 'client').doubleBarrier(args.neededText('name'), args.number('count'), ttl);
  const as = args.neededText('as');
  const options = given({ timeoutMs: args.duration('timeout'), signal });
  args.end();
  return hold(as, await barrier.enter(options));
}

export async function once(args, signal) {
  const ttl = given({ ttlMs: args.duration('ttl') });
  const job = named(args, 'client').once(args.neededText('name'), args.number('scheduled_ms'), ttl);
  const as = args.neededText('as');
  const options = given({ timeoutMs: args.duration('timeout'), signal });
  args.end();
  const run = await job.acquire(options);
  return run === null ? new Fields({ none: true }) : hold(as, run);
}

export async function run_once(args, signal) {
  const client = named(args, 'client');
  const name = args.neededText('name');
  const scheduled = new Date(args.number('scheduled_ms'));
  const key = args.needed('key');
  const failure = args.flag('fail') ? new Error('the job failed') : undefined;
  args.end();
  const job = async (run) => {
    await run.put(key, 'ran');
    if (failure) throw failure;
  };
  try {
    return new Fields({ value: await client.runOnce(name, scheduled, job, { signal }) });
  } catch (error) {
    if (error === failure) return new Fields({ failed: true });
    throw error;
  }
}

export async function run_schedule(args) {
  const options = given({
    zone: args.text('zone'),
    graceMs: args.duration('grace'),
    overlap: args.flag('overlap'),
    ttlMs: args.duration('ttl'),
  });
  const schedule = named(args, 'client').schedule(args.neededText('name'), args.neededText('when'), options);
  args.end();
  const stop = new AbortController();
  const times = [];
  const job = (run) => {
    if (times.push(run.scheduled.getTime()) === 1) throw new Error('the job failed');
    stop.abort();
  };
  await schedule.run(job, { signal: stop.signal });
  return new Fields({ failed_ms: times[0], done_ms: times.at(-1) });
}

export const leave = method('holding', 'leave');
export const done = method('holding', 'done');

// Partitions

/** The group that the remaining arguments describe. */
function group(args, options = {}) {
  const [client, name, count] = [named(args, 'client'), args.neededText('name'), args.number('count')];
  args.end();
  return client.partitions(name, given({ count, ...options }));
}

export async function run_partitions(args) {
  const [as, prefix, save] = [args.neededText('as'), args.neededText('prefix'), args.needed('save')];
  const [service, address] = [args.text('service'), args.text('address')];
  const partitions = group(args, {
    ttlMs: args.duration('ttl'),
    weight: args.number('weight'),
    worker: args.text('worker'),
    graceMs: args.duration('grace'),
    handoverTimeoutMs: args.duration('handover_timeout'),
  });
  if (service !== undefined) partitions.register(service, address);
  things.set(as, partitions);
  const counts = { calls: 0, saved: 0 };
  await partitions.run(async (partition) => {
    counts.calls++;
    await partition.put(prefix + partition.name, `${partition.index ?? 'none'}:${partition.checkpoint ?? 'none'}`);
    while (!partition.stopping) await partition.waitStopping();
    await partition.save(save);
    counts.saved++;
  });
  return new Fields(counts);
}

export async function stop_partitions(args) {
  const partitions = named(args, 'run');
  args.end();
  partitions.stop();
  return nothing;
}

function changeNames(change) {
  return async (args, signal) => {
    const names = args.texts('names');
    await group(args)[change](names, { signal });
    return nothing;
  };
}

export const add_partitions = changeNames('add');
export const remove_partitions = changeNames('remove');

export async function partition_of(args) {
  const key = args.needed('key');
  return new Fields({ value: group(args).partitionOf(isUtf8(key) ? String(key) : key) });
}

// Live configuration

export async function config(args, signal) {
  const client = named(args, 'client');
  const as = args.neededText('as');
  const prefix = args.neededText('prefix');
  const forbidden = args.text('reject_key');
  const options = given({
    document: args.flag('document'),
    json: args.flag('json'),
    timeoutMs: args.duration('timeout'),
    signal,
  });
  args.end();
  if (forbidden !== undefined) {
    options.validator = (snapshot) => {
      if (snapshot.has(forbidden)) throw new Error('forbidden key');
    };
  }
  things.set(as, await client.config(prefix, options));
  return nothing;
}

export async function config_get(args) {
  const value = named(args, 'config').get(args.neededText('key'));
  args.end();
  return new Fields(value === undefined ? { none: true } : { value: values.configValue(value) });
}

export async function config_status(args) {
  const { freshness, rejection } = named(args, 'config');
  args.end();
  const fields = new Fields({ state: freshness.state, age_ms: Math.floor(freshness.ageMs) });
  if (rejection === null) return fields;
  return fields.putUnder('rejection.', new Fields(given({ ...rejection, key: rejection.key ?? undefined })));
}

export async function watch_config(args) {
  const config = named(args, 'config');
  const as = args.neededText('as');
  args.end();
  things.set(as, config.changes());
  return nothing;
}

export const config_snapshot = method('config', 'snapshot', values.snapshot);
export const close_config = method('config', 'close');
