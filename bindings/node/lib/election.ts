/** Leader election. */

import type { Leader } from '../native/index.js';
import { causes, isOutage, QuorateError } from './errors.js';
import { Leadership } from './guards.js';
import type { Keeper } from './keeper.js';
import { type HoldLimits, startLimits } from './limits.js';
import { warn } from './logs.js';
import { call, type native, run, type Timeout, type Waiting } from './native.js';
import { callable, known } from './options.js';
import { retry } from './retry.js';
import { Stream } from './stream.js';
import type { Bytes } from './txn.js';

/** The longest pause between campaigns in an outage. Until the next one, the election may have no leader. */
const MAX_PAUSE_MS = 2_000;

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
   * campaigns again, also through outages, and when one of them fails a request of `work`. When `work` otherwise
   * returns or throws while still leading, it resigns and settles likewise.
   * `signal` and closing the client stop `work` too, and then reject with `CancelledError` or `ClosedError`.
   */
  async run<T>(work: (leadership: Leadership) => T, options?: LeadOptions): Promise<Awaited<T>> {
    const { value = '', signal } = known(options, ['value', 'signal']);
    callable('work', work);
    for (;;) {
      const leadership = await retry(() => this.campaign(value, { signal }), {
        signal,
        maxPauseMs: MAX_PAUSE_MS,
      });
      // This wait also keeps the process alive.
      leadership.waitLost({ signal }).catch((error) => leadership.interrupt(error));
      const isOver = (): boolean => leadership.isLost || signal?.aborted === true;
      try {
        if (isOver()) continue;
        const result = await work(leadership);
        if (!isOver()) return result;
      } catch (error) {
        if (!isOver()) {
          if (!causes(error).some(isOutage) || !leadership.hasMetOutage()) throw error;
          warn(`the leader of "${this.name}" met an outage, and campaigns again: ${error}`);
          // Stops the branches of the work that have not failed.
          leadership.interrupt(error);
        } else if (!causes(error).some((cause) => cause instanceof QuorateError || cause.name === 'AbortError')) {
          warn(`the leader of "${this.name}" failed while it was being stopped: ${error}`);
        }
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
