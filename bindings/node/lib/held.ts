/** The base classes of handles that are held until they are released, and leases. */

import { EventEmitter } from 'node:events';
import { LockLostError, SessionExpiredError } from './errors.js';
import type { LeaseInfo } from '../native/index.js';
import type { Keeper } from './keeper.js';
import { call, native, run } from './native.js';
import type { Waiting } from './native.js';
import { known, signalOf } from './options.js';
import type { Duration } from './options.js';
import { testing } from './testing.js';

/** Waits until something happens or the time is up. */
export interface WaitingLost extends Waiting {
  /** Milliseconds; without it, as long as it takes. */
  timeoutMs?: Duration | undefined;
}

/** The events of what can be lost. */
export interface HeldEvents {
  lost: [error: LockLostError | SessionExpiredError];
}

/** What of the native handles all have. */
interface Losable {
  isLost(): boolean;
  waitLost(timeoutMs: number | undefined, background: boolean, cancel?: native.Cancel): Promise<boolean>;
}

/**
 * Something that stays until it is given up, or its client is closed. It emits an event if it goes
 * before that.
 */
export abstract class Kept<Events extends Record<keyof Events, unknown[]>> extends EventEmitter<Events> {
  readonly #losable: Losable;
  readonly #keeper: Keeper;
  #watched = false;

  constructor(losable: Losable, keeper: Keeper, event: keyof Events) {
    super();
    this.#losable = losable;
    this.#keeper = keeper;
    keeper.add(this);
    testing()?.track(this);
    (this as EventEmitter).on('newListener', (name) => {
      if (name === event) this.watch();
    });
  }

  /** Calls `gone` if it goes. In the background, so that the process may exit; then nobody is told. */
  protected watch(): void {
    if (this.#watched) return;
    this.#watched = true;
    this.#losable.waitLost(undefined, true).then(
      (lost) => {
        if (lost) this.gone();
      },
      () => {},
    );
  }

  /** From then on only the program's own variables keep it: whatever comes of the call, it is gone, or
   * given up in the background. */
  protected async giveUp<T>(
    how: (cancel: native.Cancel | undefined) => Promise<T>,
    options: Waiting | undefined,
  ): Promise<T> {
    const { signal } = known(options, ['signal']);
    const begin = (cancel: native.Cancel | undefined): Promise<T> => {
      const end = how(cancel);
      this.#keeper.delete(this);
      return end;
    };
    // A signal cancels only the wait, also one that is already aborted.
    if (signal?.aborted) begin(undefined).catch(() => {});
    return run(begin, signal);
  }

  /** Tells whom it concerns. */
  protected abstract gone(): void;
}

/** Something that is renewed in the background. It emits `lost` if it is lost. */
export abstract class Held extends Kept<HeldEvents> {
  readonly #losable: Losable;
  #abort: AbortController | undefined;
  #loss: LockLostError | SessionExpiredError | undefined;

  constructor(losable: Losable, keeper: Keeper) {
    super(losable, keeper, 'lost');
    this.#losable = losable;
  }

  /** Whether it is lost. `false` is a snapshot, not a promise. */
  get isLost(): boolean {
    return call(() => this.#losable.isLost());
  }

  /** Aborted when it is lost, with the error as its reason: for calls that must end then. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.isLost) this.#abort.abort(this.#lossError());
      else this.watch();
    }
    return this.#abort.signal;
  }

  /** @internal The reason of `signal`, without creating that. */
  protected get abortReason(): object {
    return this.#abort?.signal.reason;
  }

  /** Waits until it is lost; `false` when the time is up or it was given up. */
  async waitLost(options?: WaitingLost): Promise<boolean> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    const isLost = await run((cancel) => this.#losable.waitLost(timeoutMs, false, cancel), signal);
    // The process may exit before the background watch, which does not keep it alive, aborts the signal.
    if (isLost) this.#abort?.abort(this.#lossError());
    return isLost;
  }

  /** @internal Aborts `signal` although it is still held. */
  interrupt(reason: unknown): void {
    this.#abort ??= new AbortController();
    this.#abort.abort(reason);
  }

  protected override gone(): void {
    const error = this.#lossError();
    this.#abort?.abort(error);
    this.emit('lost', error);
  }

  /** The signal and the event get the same object, whichever reports the loss first. */
  #lossError(): LockLostError | SessionExpiredError {
    this.#loss ??= this.lostError();
    return this.#loss;
  }

  protected abstract lostError(): LockLostError | SessionExpiredError;
}

/** A lease; keys put with it are deleted when it ends. */
export class Lease extends Held implements AsyncDisposable {
  readonly #core: native.Core;
  readonly #lease: native.Lease;
  readonly id: bigint;
  /** Milliseconds, as granted. */
  readonly ttlMs: number;

  /** @internal */
  constructor(core: native.Core, lease: native.Lease, keeper: Keeper) {
    super(lease, keeper);
    this.#core = core;
    this.#lease = lease;
    ({ id: this.id, ttlMs: this.ttlMs } = lease);
  }

  /** Ends it now. Does nothing the second time. Rejects with `SessionExpiredError` if it had ended
   * before. */
  async revoke(options?: Waiting): Promise<void> {
    await this.giveUp((cancel) => this.#lease.revoke(cancel), options);
  }

  /** What is left of it; `null` if it has ended. */
  async timeToLive(options?: Waiting): Promise<LeaseInfo | null> {
    return (await run((cancel) => this.#core.leaseTimeToLive(this.id, cancel), signalOf(options))) ?? null;
  }

  /** For `JSON.stringify`: the id is a decimal string. */
  toJSON(): { id: string; ttlMs: number } {
    return { id: String(this.id), ttlMs: this.ttlMs };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.revoke();
  }

  protected override lostError(): SessionExpiredError {
    return new SessionExpiredError(`lease ${this.id.toString(16)} was lost`);
  }
}
