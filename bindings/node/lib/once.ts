/** Scheduled jobs that one of many replicas runs. */

import { isDate, isGeneratorObject } from 'node:util/types';
import { InvalidArgumentError } from './errors.js';
import { Finishable } from './guards.js';
import type { Keeper } from './keeper.js';
import { type HoldLimits, startLimits } from './limits.js';
import { type native, run, type Timeout, type Waiting } from './native.js';
import { callable, known } from './options.js';

/** A job at one scheduled time. */
export class Once {
  readonly #core: native.Core;
  readonly #keeper: Keeper;
  readonly #scheduledMs: number;
  readonly #ttlMs: number | undefined;
  readonly #limits: HoldLimits | undefined;
  readonly name: string;

  /** @internal */
  constructor(
    core: native.Core,
    keeper: Keeper,
    name: string,
    scheduled: Date | number,
    ttlMs: number | undefined,
    limits?: HoldLimits,
  ) {
    if (typeof scheduled !== 'number' && !isDate(scheduled)) {
      throw new InvalidArgumentError(
        `the scheduled time must be a Date or milliseconds since 1970, got ${typeof scheduled}`,
      );
    }
    // Unix seconds of the years 2001 to 2286. Replicas in other languages would run the job for another time.
    if (typeof scheduled === 'number' && scheduled >= 1e9 && scheduled < 1e10) {
      throw new InvalidArgumentError(`the scheduled time ${scheduled} looks like seconds; pass milliseconds or a Date`);
    }
    this.#core = core;
    this.#keeper = keeper;
    this.name = name;
    this.#scheduledMs = Number(scheduled);
    this.#ttlMs = ttlMs;
    this.#limits = limits;
  }

  /** Takes the run; `null` if it is done. Waits while another replica has it. Rejects with `OutOfRangeError`
   * if the time is older than the job's records. */
  async acquire(options?: Timeout): Promise<Run | null> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    const guard = await run(
      (cancel) =>
        this.#core.acquireRun(this.name, this.#scheduledMs, this.#ttlMs, timeoutMs, startLimits(this.#limits), cancel),
      signal,
    );
    return guard ? new Run(guard, this.#keeper) : null;
  }

  /** Acquires the run and calls `job`, as the client's `runOnce` does. */
  async run(job: (run: Run) => unknown, options?: Timeout): Promise<boolean> {
    callable('job', job);
    const acquired = await this.acquire(options);
    if (!acquired) return false;
    await acquired.finishAfter(async () => {
      if (isGeneratorObject(await job(acquired))) {
        throw new InvalidArgumentError('the job returned a generator, whose body has not run; pass a plain function');
      }
      // Rejects if the job has released the run.
      await acquired.done();
    });
    return true;
  }
}

/** The right to run a job for one time. Another replica takes over if it is released, disposed or lost
 * before `done`. */
export class Run extends Finishable {
  /** The job's name. */
  readonly name: string;

  /** @internal */
  constructor(guard: native.Guard, keeper: Keeper) {
    super(guard, keeper, 'the run of');
    this.name = guard.name;
  }

  /** Records the run as done. Rejects with `LockLostError` if it was lost or released before. */
  async done(options?: Waiting): Promise<void> {
    await this.finish(known(options, ['signal']));
  }
}
