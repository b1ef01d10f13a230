/** Barriers and double barriers. */

import { Finishable, LockGuard } from './guards.js';
import type { Keeper } from './keeper.js';
import { type native, run, type Timeout, type Ttl, type Waiting } from './native.js';
import { known, signalOf } from './options.js';

/** Blocks its waiters while it is set or held. */
export class Barrier {
  readonly #core: native.Core;
  readonly #keeper: Keeper;
  readonly name: string;

  /** @internal */
  constructor(core: native.Core, keeper: Keeper, name: string) {
    this.#core = core;
    this.#keeper = keeper;
    this.name = name;
  }

  /** Holds it until the guard is unlocked or lost, so that it does not outlive this program. Rejects with
   * `ConflictError` if it is set or held already. */
  async hold(options?: Ttl): Promise<LockGuard> {
    const { ttlMs, signal } = known(options, ['ttlMs', 'signal']);
    const guard = await run((cancel) => this.#core.holdBarrier(this.name, ttlMs, cancel), signal);
    return new LockGuard(guard, this.#keeper, 'barrier');
  }

  /** Sets it until some program removes it. Rejects with `ConflictError` if it is held. */
  async set(options?: Waiting): Promise<void> {
    await run((cancel) => this.#core.setBarrier(this.name, cancel), signalOf(options));
  }

  /** Removes it, and resolves to whether it was set or held. A holder loses its guard. */
  async remove(options?: Waiting): Promise<boolean> {
    return run((cancel) => this.#core.removeBarrier(this.name, cancel), signalOf(options));
  }

  /** Waits until it is neither set nor held. Rejects with `TimeoutError` after `timeoutMs`, or with
   * `ConflictError` if its key holds data. */
  async wait(options?: Timeout): Promise<void> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    await run((cancel) => this.#core.waitBarrier(this.name, timeoutMs, cancel), signal);
  }
}

/** Lets a fixed number of participants start together and end together. */
export class DoubleBarrier {
  readonly #core: native.Core;
  readonly #keeper: Keeper;
  readonly #count: number;
  readonly #ttlMs: number | undefined;
  readonly name: string;

  /** @internal */
  constructor(core: native.Core, keeper: Keeper, name: string, count: number, ttlMs: number | undefined) {
    this.#core = core;
    this.#keeper = keeper;
    this.name = name;
    this.#count = count;
    this.#ttlMs = ttlMs;
  }

  /** Waits until all participants of a round have entered. Rejects with `ConflictError` if one of them has
   * another count. */
  async enter(options?: Timeout): Promise<Participant> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    const guard = await run(
      (cancel) => this.#core.enterBarrier(this.name, this.#count, this.#ttlMs, timeoutMs, cancel),
      signal,
    );
    return new Participant(guard, this.#keeper, timeoutMs);
  }
}

/** A participant of a double barrier's round. `release` leaves without waiting for the others. */
export class Participant extends Finishable {
  readonly #timeoutMs: number | undefined;
  /** The barrier's name. */
  readonly name: string;

  /** @internal */
  constructor(guard: native.Guard, keeper: Keeper, timeoutMs: number | undefined) {
    super(guard, keeper, 'participation in the barrier');
    this.name = guard.name;
    this.#timeoutMs = timeoutMs;
  }

  /** Waits until all of its round have left or died. After a timeout or an abort it has left all the same.
   * Rejects with `LockLostError` if it was lost before. */
  async leave(options?: Timeout): Promise<void> {
    await this.finish(options);
  }

  /** Leaves, and waits for the others at most the `timeoutMs` of `enter`. */
  override async [Symbol.asyncDispose](): Promise<void> {
    if (!this.ended) await this.leave({ timeoutMs: this.#timeoutMs });
  }
}
