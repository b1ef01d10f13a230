/** Jobs that run at each time of a cron expression or a period, on one of many replicas. */

import type { Keeper } from './keeper.js';
import { type HoldLimits, type Limited, startLimits } from './limits.js';
import { call, type native } from './native.js';
import { Run } from './once.js';
import { type Duration, known } from './options.js';
import { runTurns, type Stoppable } from './runner.js';

/** The options of a schedule. */
export interface ScheduleOptions extends Limited {
  /** The IANA name of the time zone, such as `Europe/London`; UTC by default. */
  zone?: string | undefined;
  /** The grace period: the latest of the missed times still runs if it is no older than this; 300,000 ms by
   * default. 0 skips them all. */
  graceMs?: Duration | undefined;
  /** Lets a run start while earlier ones go on. By default, a time that comes during a run counts as missed. */
  overlap?: boolean | undefined;
  /** Milliseconds after this program's death until another replica takes over; 60,000 by default. */
  ttlMs?: Duration | undefined;
}

/** A job and its times. */
export class Schedule {
  readonly #schedule: native.Schedule;
  readonly #keeper: Keeper;
  readonly #limits: HoldLimits | undefined;
  readonly name: string;

  /** @internal */
  constructor(core: native.Core, keeper: Keeper, name: string, when: Duration, options: ScheduleOptions | undefined) {
    const { limits, ...settings } = known(options, ['zone', 'graceMs', 'overlap', 'ttlMs', 'limits']);
    // The core reads a number without a unit as seconds.
    const text = typeof when === 'number' || /^\s*[\d.]+\s*$/.test(when) ? `${String(when).trim()}ms` : when;
    this.#schedule = call(() => core.schedule(name, text, settings));
    this.#limits = limits;
    this.#keeper = keeper;
    this.name = name;
  }

  /** Calls `job` for each time that falls to this replica, through any outage, until it is stopped. An error of `job` is
   * logged and recorded, and its time is not repeated. A run that is lost, or fails in an outage, starts again.
   * Rejects with `ClosedError` when the client is closed. */
  async run(job: (run: ScheduledRun) => unknown, options?: Stoppable): Promise<void> {
    const { signal } = known(options, ['signal']);
    const start = () => this.#schedule.runner(startLimits(this.#limits));
    await runTurns(start, (turn) => new ScheduledRun(turn, this.#keeper), job, signal);
  }
}

/** The run of one time of a schedule. */
export class ScheduledRun extends Run {
  /** The time that this run is for, which is the same on every replica. */
  readonly scheduled: Date;

  /** @internal */
  constructor({ guard, scheduledMs }: native.Turn, keeper: Keeper) {
    super(guard, keeper);
    this.scheduled = new Date(scheduledMs as number);
  }
}
