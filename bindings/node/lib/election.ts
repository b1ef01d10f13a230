/** Leader election. */

import type { Leader } from '../native/index.js';
import { Leadership } from './guards.js';
import type { Keeper } from './keeper.js';
import { type HoldLimits, startLimits } from './limits.js';
import { call, type native, run, type Timeout, type Waiting } from './native.js';
import { callable, known, signalOf } from './options.js';
import { runTurns } from './runner.js';
import { Stream } from './stream.js';
import type { Bytes } from './txn.js';

/** The options of `Election.run`. */
export interface LeadOptions extends Waiting {
  /** What observers see of this leader; empty by default. */
  value?: Bytes | undefined;
}

/** One leader at a time, known to all who ask. */
export class Election {
  readonly #core: native.Core;
  readonly #keeper: Keeper;
  readonly #ttlMs: number | undefined;
  readonly #limits: HoldLimits | undefined;
  readonly name: string;

  /** @internal */
  constructor(core: native.Core, keeper: Keeper, name: string, ttlMs: number | undefined, limits?: HoldLimits) {
    this.#core = core;
    this.#keeper = keeper;
    this.name = name;
    this.#ttlMs = ttlMs;
    this.#limits = limits;
  }

  /** Waits to become the leader, in the order of arrival; others then see `value`. */
  async campaign(value: Bytes, options?: Timeout): Promise<Leadership> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    const leadership = await run(
      (cancel) => this.#core.campaign(this.name, value, this.#ttlMs, timeoutMs, startLimits(this.#limits), cancel),
      signal,
    );
    return new Leadership(leadership, this.#keeper);
  }

  /**
   * Runs `work` while this program leads. On a loss it aborts `leadership.signal`, waits for `work` to end, and
   * campaigns again, also through outages, and when one of them is the cause of an error of `work`. When `work` otherwise
   * returns or throws while still leading, it resigns and settles likewise.
   * `signal` and closing the client stop `work` too, and then reject with `CancelledError` or `ClosedError`.
   * SIGTERM and SIGINT stop `work` and end the process, unless the program listens for them.
   */
  async run<T>(work: (leadership: Leadership) => T, options?: LeadOptions): Promise<Awaited<T>> {
    const { value = '', signal } = known(options, ['value', 'signal']);
    callable('work', work);
    const start = () => this.#core.leaderRunner(this.name, value, this.#ttlMs, startLimits(this.#limits));
    let last: Promise<Awaited<T>> | undefined;
    const lead = async (leadership: Leadership): Promise<unknown> => {
      const working = Promise.resolve(leadership).then(work) as Promise<Awaited<T>>;
      // This stops the branches of the work that have not failed.
      await working.catch((error) => leadership.interrupt(error));
      if (!leadership.isLost) last = working;
      return working;
    };
    await runTurns(start, ({ guard }) => new Leadership(guard, this.#keeper), lead, signal, true);
    return last as Promise<Awaited<T>>;
  }

  /** Who leads now; `null` if nobody does. */
  async leader(options?: Waiting): Promise<Leader | null> {
    return (await run((cancel) => this.#core.leader(this.name, cancel), signalOf(options))) ?? null;
  }

  /** The leader there is, then every new leader and every new value. */
  observe(options?: Waiting): Stream<Leader> {
    const { signal } = known(options, ['signal']);
    return new Stream(
      call(() => this.#core.observe(this.name)),
      signal,
    );
  }
}
