/** Runs each time of NestJS's `@Cron` methods once among all replicas. NestJS keeps the clock, and `once` decides. */

import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../client.js';
import { InvalidArgumentError, isOutage } from '../errors.js';
import type { Limited } from '../limits.js';
import type { Once, Run } from '../once.js';
import { type Duration, known } from '../options.js';

/** The options of each run. */
export interface CronOptions extends Limited {
  /** Milliseconds after a replica's death until another one takes over; 60,000 by default. */
  ttlMs?: Duration | undefined;
}

/** The parts of Luxon, of the package cron and of @nestjs/schedule that are used. The SDK imports none of them. */
interface DateTime {
  toMillis(): number;
  plus(milliseconds: number): DateTime;
}
interface CronJob {
  cronTime: { realDate: boolean; source: DateTime; getNextDateFrom(start: DateTime): DateTime };
  nextDate(): DateTime;
  lastDate(): Date | null | undefined;
}
interface SchedulerRegistry {
  getCronJob(name: string): CronJob;
}
interface ScheduleExplorer {
  lookupSchedulers(instance: Record<string, Method>, key: string): unknown;
}
interface Metadata {
  getMetadataKeys(target: object): unknown[];
  getMetadata(key: unknown, target: object): { name?: string } | undefined;
  defineMetadata(key: unknown, value: unknown, target: object): void;
}
type Method = (...parameters: unknown[]) => unknown;

const CRON_OPTIONS = 'SCHEDULE_CRON_OPTIONS';
/** How long a time waits for an outage to end, unless the next time comes first. */
const GRACE_MS = 300_000;
const RETRY_MS = 250;

/**
 * Wraps the result of `ScheduleModule.forRoot()` or `forRootAsync()`. A job is named `application/NAME`, after the
 * option `name` of its `@Cron`, or else `application/Class.method`.
 */
export function cronOnce<M extends { providers?: unknown[] }>(
  scheduleModule: M,
  client: Client,
  application: string,
  options?: CronOptions,
): M {
  const { ttlMs = 60_000, limits } = known(options, ['ttlMs', 'limits']);
  const providers = scheduleModule?.providers ?? [];
  const inject = ['lookupSchedulers', 'getCronJob'].map((key) =>
    providers.find((type) => Object(type).prototype?.[key]),
  );
  if (inject.includes(undefined) || typeof client?.once !== 'function' || !application) {
    throw new InvalidArgumentError("cronOnce takes ScheduleModule.forRoot(), a client and the application's name");
  }
  const useFactory = (explorer: ScheduleExplorer, registry: SchedulerRegistry) => {
    const stop = new AbortController();
    setMaxListeners(0, stop.signal);
    interceptTicks(explorer, registry, async (name, [time, next], work) => {
      const once = client.once(`${application}/${name}`, time, { ttlMs, limits });
      const run = await acquire(once, Math.min(next, time + GRACE_MS), stop.signal);
      if (run) await complete(run, work);
    });
    return { onModuleDestroy: () => stop.abort() };
  };
  return { ...scheduleModule, providers: [...providers, { provide: Symbol('quorate'), inject, useFactory }] };
}

/** Hands the explorer a stand-in for each `@Cron` method, so that the program's own calls of the method are unchanged. */
function interceptTicks(
  explorer: ScheduleExplorer,
  registry: SchedulerRegistry,
  onTick: (name: string, times: [number, number], work: () => unknown) => Promise<void>,
): void {
  const metadata = Reflect as unknown as Metadata;
  const lookUp = explorer.lookupSchedulers.bind(explorer);
  const names = new Set<string>();
  explorer.lookupSchedulers = (instance, key) => {
    const method = instance[key];
    const options = typeof method === 'function' && metadata.getMetadata(CRON_OPTIONS, method);
    if (!options) return lookUp(instance, key);
    // NestJS would draw a random name in each replica.
    const name = options.name || `${instance.constructor.name}.${key}`;
    if (names.has(name)) throw new InvalidArgumentError(`two @Cron jobs are named ${name}; give each its own name`);
    names.add(name);
    let handled: Date | undefined;
    const tick: Method = async (...parameters) => {
      const job = registry.getCronJob(name);
      const [fired, work] = [job.lastDate(), () => method.apply(instance, parameters)];
      // The timer has not fired, so the program has called `fireOnTick`.
      if (!fired || fired === handled) return work();
      // Not at once: a timer that is late can tick twice with one date.
      void Promise.resolve().then(() => (handled = fired));
      return onTick(name, timesAround(job, fired.getTime()), work);
    };
    for (const each of metadata.getMetadataKeys(method)) {
      metadata.defineMetadata(
        each,
        each === CRON_OPTIONS ? { ...options, name } : metadata.getMetadata(each, method),
        tick,
      );
    }
    return lookUp({ [key]: tick }, key);
  };
}

/** The job's latest scheduled time up to `fired`, and the next one. The package cron searches only forwards. */
function timesAround(job: CronJob, fired: number): [number, number] {
  const { cronTime } = job;
  if (cronTime.realDate) return [cronTime.source.toMillis(), Infinity];
  const inZone = job.nextDate();
  const after = (time: number) => cronTime.getNextDateFrom(inZone.plus(time - inZone.toMillis())).toMillis();
  let time = Infinity;
  for (let back = 1000; time > fired && back < fired; back *= 2) time = after(fired - back);
  let next = after(time);
  while (time < next && next <= fired) [time, next] = [next, after(next)];
  return [time, next];
}

/** `null` if another replica has completed the time, or the application shuts down. */
async function acquire(once: Once, deadline: number, signal: AbortSignal): Promise<Run | null> {
  for (;;) {
    try {
      return await once.acquire({ signal });
    } catch (error) {
      if (signal.aborted) return null;
      if (!isOutage(error) || Date.now() >= deadline) throw error;
      await sleep(RETRY_MS);
    }
  }
}

/** A job that throws counts as done, as without replicas. NestJS logs its error. */
async function complete(run: Run, work: () => unknown): Promise<void> {
  await run.finishAfter(async () => {
    try {
      await work();
    } catch (error) {
      run.setError(error);
      // A failure to record it must not hide this error.
      await run.done().catch(() => {});
      throw error;
    }
  });
}
