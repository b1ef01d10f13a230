/** Leader election. */

import { inspect } from 'node:util';
import type { Leader } from '../native/index.js';
import { codeBehind } from './errors.js';
import { Leadership } from './guards.js';
import type { Keeper } from './keeper.js';
import { type HoldLimits, startLimits } from './limits.js';
import { call, type native, run, type Timeout, type Waiting } from './native.js';
import { callable, known } from './options.js';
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
    const keeper = this.#keeper.forCallerOf(Election.prototype.campaign);
    const leadership = await run(
      (cancel) => this.#core.campaign(this.name, value, this.#ttlMs, timeoutMs, startLimits(this.#limits), cancel),
      signal,
    );
    return new Leadership(leadership, keeper);
  }

  /**
   * Runs `work` while this program leads. On a loss it aborts `leadership.signal`, waits for `work` to end, and
   * campaigns again, also through outages, and when one of them is the cause of an error of `work`. When `work` otherwise
   * returns or throws while still leading, it resigns and settles likewise.
   * `signal` and closing the client stop `work` too, and then reject with `CancelledError` or `ClosedError`.
   */
  async run<T>(work: (leadership: Leadership) => T, options?: LeadOptions): Promise<Awaited<T>> {
    const { value = '', signal } = known(options, ['value', 'signal']);
    callable('work', work);
    const turns = call(() => this.#core.turns(this.name, value, this.#ttlMs, startLimits(this.#limits)));
    for (;;) {
      const turn = await run((cancel) => turns.next(cancel), signal);
      const leadership = new Leadership(turn, this.#keeper);
      // This wait also keeps the process alive.
      leadership.waitLost({ signal }).catch((error) => leadership.interrupt(error));
      const continues = (message?: string, number?: number): Promise<boolean> =>
        run(() => turns.continues(turn, signal?.aborted === true, message, number), undefined);
      const attempt = async (): Promise<[Awaited<T>] | undefined> => {
        try {
          const result = await work(leadership);
          return (await continues()) ? undefined : [result];
        } catch (error) {
          const code = codeBehind(error);
          if (!(await continues(code ? String(error) : inspect(error), code))) throw error;
          // Stops the branches of the work that have not failed.
          return void leadership.interrupt(error);
        }
      };
      try {
        const outcome = leadership.isLost || signal?.aborted ? undefined : await leadership.scope(attempt);
        if (outcome) return outcome[0];
      } finally {
        // A resignation that fails goes on in the background.
        await leadership.resign().catch(() => {});
      }
    }
  }

  /** Who leads now; `null` if nobody does. */
  async leader(options?: Waiting): Promise<Leader | null> {
    const { signal } = known(options, ['signal']);
    return (await run((cancel) => this.#core.leader(this.name, cancel), signal)) ?? null;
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
