/** Guards: handles that have a fencing token and offer fenced writes. */

import { inspect } from 'node:util';
import type { PutResult, TxnResult } from '../native/index.js';
import { withChildren } from './children.js';
import { causes, codeBehind, isError, isOutage, LockLostError, summary } from './errors.js';
import { Held } from './held.js';
import type { Keeper } from './keeper.js';
import { type native, run, type Timeout, type Waiting } from './native.js';
import { known, signalOf } from './options.js';
import { type RegisterOptions, type Registration, register } from './registration.js';
import { type Bytes, type PutOptions, type Txn, transaction, writing } from './txn.js';

/** Something held by one key with a lease. It is lost when no server responds for the lease's TTL. */
export abstract class Fenced extends Held {
  readonly #guard: native.Guard;
  readonly #kind: string;
  /** The key that stands for this holder. */
  readonly key: Buffer;
  /** The fencing token: greater than that of every holder that arrived earlier. */
  readonly token: number;

  /** @internal */
  constructor(guard: native.Guard, keeper: Keeper, kind: string) {
    super(guard, keeper);
    this.#guard = guard;
    this.#kind = kind;
    ({ key: this.key, token: this.token } = guard);
  }

  /** Writes a key only if this is still held, which the server checks in the same transaction. Otherwise
   * rejects with `LockLostError`. */
  async put(key: Bytes, value: Bytes, options?: PutOptions & Waiting): Promise<PutResult> {
    const { signal, ...put } = known(options, ['lease', 'previous', 'signal']);
    return run((cancel) => this.#guard.put(key, value, writing(put), cancel), signal);
  }

  /** Runs a transaction only if this is still held; otherwise rejects with `LockLostError`. `succeeded` is
   * the result of the transaction's own `when`. */
  async txn(txn: Txn, options?: Waiting): Promise<TxnResult> {
    return run((cancel) => this.#guard.txn(transaction(txn), cancel), signalOf(options));
  }

  /** @internal Calls a job, and gives the next turn of its lane. */
  async completeAfter(job: (guard: this) => unknown): Promise<native.PendingTurn | undefined | null> {
    const failure: Parameters<native.Guard['complete']> = await this.scope(job).then(
      () => [],
      (error) =>
        this.isOrderlyEnd(error) ? [] : [summary(error), isError(error) ? inspect(error) : '', codeBehind(error)],
    );
    return this.giveUp(() => this.#guard.complete(...failure), undefined);
  }

  /** @internal Whether an error of the work only reports that it has stopped as it was asked to. */
  isOrderlyEnd(_error: unknown): boolean {
    return false;
  }

  /** @internal Calls `work`, and keeps the guard renewed until it is released, also after a loss. Child processes that
   * `signal` aborts are part of the work. */
  scope<T>(work: (guard: this) => T): Promise<Awaited<T>> {
    this.#guard.setScoped();
    return withChildren(
      () => work(this),
      () => this.abortReason,
    );
  }

  protected override lostError(): LockLostError {
    return new LockLostError(`${this.#kind} "${this.#guard.name}" was lost`);
  }
}

/** A held lock, permit of a semaphore, or barrier. */
export class LockGuard extends Fenced implements AsyncDisposable {
  readonly #guard: native.Guard;
  /** The name of the lock, semaphore or barrier. */
  readonly name: string;

  /** @internal */
  constructor(guard: native.Guard, keeper: Keeper, kind = 'lock') {
    super(guard, keeper, kind);
    this.#guard = guard;
    this.name = guard.name;
  }

  /** Releases it to the next waiter. Does nothing the second time. Rejects with `LockLostError` if it was
   * lost before. */
  async unlock(options?: Waiting): Promise<void> {
    await this.giveUp((cancel) => this.#guard.unlock(cancel), options);
  }

  /** @internal Calls `work`, and unlocks when it has ended. */
  async unlockAfter<T>(work: (guard: this) => T): Promise<Awaited<T>> {
    // This wait keeps the process alive.
    this.waitLost().catch(() => {});
    let result: Awaited<T>;
    try {
      result = await this.scope(work);
    } catch (error) {
      // A failed unlock must not hide this error; the lease ends all the same.
      await this.unlock().catch(() => {});
      // A call that `signal` has aborted reports the loss only as its cause.
      throw this.isLost && causes(error).includes(this.signal.reason) ? this.signal.reason : error;
    }
    await this.unlock().catch((error) => {
      // The work was protected to its end, and the release continues in the background.
      if (!isOutage(error)) throw error;
    });
    return result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.unlock();
  }
}

/** Leadership of an election. */
export class Leadership extends Fenced implements AsyncDisposable {
  readonly #leadership: native.Guard;
  readonly #keeper: Keeper;
  /** The election's name. */
  readonly name: string;

  /** @internal */
  constructor(leadership: native.Guard, keeper: Keeper) {
    super(leadership, keeper, 'leadership of');
    this.#leadership = leadership;
    this.#keeper = keeper;
    this.name = leadership.name;
  }

  /** Changes what others see of the leader. Rejects with `LockLostError`. */
  async proclaim(value: Bytes, options?: Waiting): Promise<void> {
    await run((cancel) => this.#leadership.proclaim(value, cancel), signalOf(options));
  }

  /** Registers an instance that is listed only while this leadership lasts, with the fencing token in its
   * metadata as `quorate.leader.token`. Rejects with `LockLostError`. */
  async register(service: string, address: string | number, options?: RegisterOptions): Promise<Registration> {
    return register(this.#leadership, this.#keeper, service, address, options);
  }

  /** Hands leadership to the next candidate. Does nothing the second time. Rejects with `LockLostError` if
   * it was lost before. */
  async resign(options?: Waiting): Promise<void> {
    await this.giveUp((cancel) => this.#leadership.unlock(cancel), options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
  }
}

/** A guard that is either finished or released: a claim, a run, a partition or a participant. */
export abstract class Finishable extends Fenced implements AsyncDisposable {
  readonly #guard: native.Guard;
  #ended = false;

  /** @internal */
  constructor(guard: native.Guard, keeper: Keeper, kind: string) {
    super(guard, keeper, kind);
    this.#guard = guard;
  }

  /** Whether the program has called for its end already. */
  protected get ended(): boolean {
    return this.#ended;
  }

  protected async finish(options: Timeout | undefined): Promise<void> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    // A cancelled finish releases the guard, whenever the signal was aborted.
    if (signal?.aborted) return this.release({ signal });
    await this.#end((cancel) => this.#guard.finish(timeoutMs, cancel), { signal });
  }

  /** Releases it unfinished. Does nothing once it is finished or released. Rejects with `LockLostError` if it
   * was lost before. */
  async release(options?: Waiting): Promise<void> {
    await this.#end((cancel) => this.#guard.unlock(cancel), options);
  }

  /** @internal A released item keeps this error; a finished run counts as failed. */
  setError(error: unknown): void {
    this.#guard.setError(summary(error));
  }

  #end(how: (cancel: native.Cancel | undefined) => Promise<void>, options: Waiting | undefined): Promise<void> {
    return this.giveUp((cancel) => {
      const end = how(cancel);
      this.#ended = true;
      return end;
    }, options);
  }

  /** @internal Finishes if `work` succeeds and has not ended the guard itself; releases if it throws. */
  async finishAfter<T>(work: (guard: this) => T): Promise<Awaited<T>> {
    let result: Awaited<T>;
    try {
      result = await this.scope(work);
    } catch (error) {
      // A failed release must not hide this error; the lease ends all the same.
      await this.release().catch(() => {});
      throw error;
    }
    if (!this.#ended) await this.finish(undefined);
    return result;
  }

  /** Releases it unless it was finished: disposal cannot tell whether its block threw. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
