/** Work queues, and the claims of their items. */

import type { QueueItem, QueueStatus } from '../native/index.js';
import { continuing, currentTraceparent } from './context.js';
import { ClosedError } from './errors.js';
import { Finishable } from './guards.js';
import type { Keeper } from './keeper.js';
import { type HoldLimits, type Limited, startLimits } from './limits.js';
import { call, type native, run, type Timeout, type Waiting } from './native.js';
import { callable, count, type Duration, known, milliseconds, signalOf } from './options.js';
import { runTurns, type Stoppable } from './runner.js';
import type { Bytes } from './txn.js';

/** The settings of a queue. All but `ttlMs` and `limits` are stored with it: a handle that leaves one out follows the
 * stored one. Another `maxDeliveries` replaces it, and with other conditions calls reject with `ConflictError`. */
export interface QueueOptions extends Limited {
  /** Has no effect, since every queue takes priorities. */
  priority?: boolean | undefined;
  /** Milliseconds after which the item of a consumer that died comes back; 10,000 by default. */
  ttlMs?: Duration | undefined;
  /** An item is set aside after so many deliveries without an acknowledgement; 10 by default. */
  maxDeliveries?: number | string | undefined;
  /** Claims wait until the queue has had so many items at once. */
  opensAtSize?: number | string | undefined;
  /** Claims wait until an item with this name is put. */
  opensOnItem?: string | undefined;
  /** Claims wait until some program calls the queue's `release`. */
  opensOnRelease?: boolean | undefined;
}

const SETTINGS = ['priority', 'ttlMs', 'maxDeliveries', 'opensAtSize', 'opensOnItem', 'opensOnRelease'] as const;

/** The options of a queue's `put`. */
export interface ItemOptions extends Waiting {
  /** 0, the default, is claimed first and 65535 last. */
  priority?: number | string | undefined;
  /** A name for the consumer, and for `opensOnItem`. */
  name?: string | undefined;
  /** For at least an hour, another put with the same key adds nothing. */
  idempotencyKey?: string | undefined;
  /** The item is delivered only after so many milliseconds. */
  delayMs?: Duration | undefined;
}

/** An item for `putAll`, with the options of `put`. */
export interface NewItem extends Omit<ItemOptions, 'signal'> {
  value: Bytes;
}

const ITEM_OPTIONS = ['priority', 'name', 'idempotencyKey', 'delayMs'] as const;

function describe(item: Bytes | NewItem): native.ItemDescription {
  if (typeof item !== 'object' || item === null || !('value' in item)) return { value: item };
  const { priority, ...rest } = known(item, [...ITEM_OPTIONS, 'value']);
  return { ...rest, value: item.value, priority: priority === undefined ? undefined : count('priority', priority) };
}

/** The options of a queue's `items`. */
export interface ItemListing extends Waiting {
  /** `ready` by default. */
  state?: 'ready' | 'claimed' | 'delayed' | 'dead' | undefined;
  /** 100 by default, at most 1,000. */
  limit?: number | undefined;
}

/** The options of a queue's `run`. */
export interface WorkerOptions extends Stoppable {
  /** How many items are worked on at once: 1 by default, at most 1,024. */
  concurrency?: number | string | undefined;
  /** The delay of an item after its first failure; 1,000 ms by default. It doubles with each delivery, and a random
   * part of up to half is taken off. */
  retryDelayMs?: Duration | undefined;
  /** The limit of that doubling; 300,000 ms by default. */
  maxRetryDelayMs?: Duration | undefined;
}

/** The options of a claim's `release`. */
export interface ReleaseOptions extends Waiting {
  /** The item is delivered again only after so many milliseconds. */
  delayMs?: Duration | undefined;
  /** An error or a text, which becomes the item's `lastError`. */
  error?: unknown;
}

/** A work queue. An item stays until a consumer acknowledges it, so it is delivered at least once. */
export class Queue {
  readonly #queue: native.Queue;
  readonly #keeper: Keeper;
  readonly #limits: HoldLimits | undefined;
  readonly name: string;

  /** @internal */
  constructor(core: native.Core, keeper: Keeper, name: string, options: QueueOptions | undefined) {
    const { limits, priority: _, ...settings } = known(options, [...SETTINGS, 'limits']);
    this.#queue = call(() => core.queue(name, settings));
    this.#limits = limits;
    this.#keeper = keeper;
    this.name = name;
  }

  /** Adds an item. Resolves to its id, or to `null` if its `idempotencyKey` was used before. */
  async put(value: Bytes, options?: ItemOptions): Promise<string | null> {
    const { signal, ...item } = known(options, [...ITEM_OPTIONS, 'signal']);
    return (await this.putAll([{ ...item, value }], { signal }))[0] ?? null;
  }

  /** Adds many items in order, in few requests. Resolves for each to what `put` would. */
  async putAll(items: readonly (Bytes | NewItem)[], options?: Waiting): Promise<(string | null)[]> {
    const { signal } = known(options, ['signal']);
    if (!Array.isArray(items)) throw new TypeError('putAll takes an array of items');
    const described = items.map(describe);
    const ids = await run((cancel) => this.#queue.putAll(described, currentTraceparent(), cancel), signal);
    return ids as (string | null)[];
  }

  /** Waits for the next item and claims it. Rejects with `TimeoutError` after `timeoutMs`; 0 tries once. */
  async claim(options?: Timeout): Promise<Claim> {
    const { timeoutMs, signal } = known(options, ['timeoutMs', 'signal']);
    const claimed = await run((cancel) => this.#queue.claim(timeoutMs, startLimits(this.#limits), cancel), signal);
    return new Claim(claimed, this.#keeper);
  }

  /** Calls `handler` for each item, through any outage, until it is stopped. Acknowledges the item when that returns.
   * An error of `handler` is logged and stored with the item, which returns after a delay. Rejects with `ClosedError`
   * when the client is closed. */
  async run(handler: (claim: Claim) => unknown, options?: WorkerOptions): Promise<void> {
    const { signal, ...settings } = known(options, ['concurrency', 'retryDelayMs', 'maxRetryDelayMs', 'signal']);
    const start = () => this.#queue.runner(settings, startLimits(this.#limits));
    callable('handler', handler);
    await runTurns(start, (turn) => new Claim(turn, this.#keeper), handler, signal);
  }

  /** Claims one item and calls `handler`. Acknowledges the item when that returns, and resolves to its result;
   * releases the item with the error if it throws. The options apply only to the wait for the item. */
  async process<T>(handler: (claim: Claim) => T, options?: Timeout): Promise<Awaited<T>> {
    callable('handler', handler);
    const claim = await this.claim(options);
    return claim.finishAfter(async (): Promise<Awaited<T>> => {
      try {
        return await handler(claim);
      } catch (error) {
        claim.setError(error);
        throw error;
      }
    });
  }

  /** Claims one item after another, until the client closes. The loop's body must `ack`: a claim that it leaves
   * open is released when the iteration ends. */
  async *claims(options?: Waiting): AsyncGenerator<Claim, void, undefined> {
    const { signal } = known(options, ['signal']);
    for (;;) {
      let claim: Claim;
      try {
        claim = await this.claim({ signal });
      } catch (error) {
        if (error instanceof ClosedError) return;
        throw error;
      }
      let endBody = (): void => {};
      const scope = claim.scope(() => new Promise<void>((resolve) => (endBody = resolve)));
      try {
        yield claim;
      } finally {
        endBody();
        await scope;
        // The item comes back even if this fails.
        await claim.release().catch(() => {});
      }
    }
  }

  /** Opens a conditional queue, whatever its conditions. Fails if the queue has none. */
  async release(options?: Waiting): Promise<void> {
    await run((cancel) => this.#queue.release(cancel), signalOf(options));
  }

  /** Counts the items and the waiting consumers. */
  async status(options?: Waiting): Promise<QueueStatus> {
    return run((cancel) => this.#queue.status(cancel), signalOf(options));
  }

  /** The first `limit` items that were set aside: 100 by default, at most 1,000. */
  async deadLetters(options?: { limit?: number | undefined } & Waiting): Promise<QueueItem[]> {
    const { limit = 100, signal } = known(options, ['limit', 'signal']);
    return this.items({ state: 'dead', limit, signal });
  }

  /** The first items in a state. */
  async items(options?: ItemListing): Promise<QueueItem[]> {
    const { state = 'ready', limit = 100, signal } = known(options, ['state', 'limit', 'signal']);
    return run((cancel) => this.#queue.items(state, count('limit', limit), cancel), signal);
  }

  /** Makes a delayed item or a dead letter ready now. Resolves to whether the queue has the item. */
  async retry(id: string, options?: Waiting): Promise<boolean> {
    return run((cancel) => this.#queue.retry(id, cancel), signalOf(options));
  }

  /** Deletes an item in any state. Resolves to whether the queue had it. */
  async remove(id: string, options?: Waiting): Promise<boolean> {
    return run((cancel) => this.#queue.remove(id, cancel), signalOf(options));
  }

  /** Delivers no item until `resume`. Puts and running jobs go on. */
  async pause(options?: Waiting): Promise<void> {
    await run((cancel) => this.#queue.pause(cancel), signalOf(options));
  }

  /** Ends a pause. */
  async resume(options?: Waiting): Promise<void> {
    await run((cancel) => this.#queue.resume(cancel), signalOf(options));
  }

  /** Returns the items that were set aside to the queue, with new delivery counts. Resolves to their number. */
  async requeueDeadLetters(options?: Waiting): Promise<number> {
    return run((cancel) => this.#queue.requeueDeadLetters(cancel), signalOf(options));
  }

  /** Deletes the items that are ready, delayed or set aside. Resolves to their number. */
  async purge(options?: Waiting): Promise<number> {
    return run((cancel) => this.#queue.purge(cancel), signalOf(options));
  }

  /** Allows new settings. Items stay, and a closed queue stays closed. */
  async reset(options?: Waiting): Promise<void> {
    await run((cancel) => this.#queue.reset(cancel), signalOf(options));
  }
}

/** A claimed item. It comes back to the queue if the claim is released, disposed or lost before `ack`. */
export class Claim extends Finishable {
  readonly #guard: native.Guard;
  /** The item's id. */
  readonly id: string;
  readonly value: Buffer;
  /** The name that the item was put with. */
  readonly name: string | null;
  /** Lower numbers come first. */
  readonly priority: number;
  /** 1 on the first delivery. */
  readonly deliveries: number;
  /** Why the item's last delivery has failed, if its consumer has said so or died. */
  readonly lastError: string | null;
  /** The W3C header of the trace in which the item was put. `run` and `process` continue that trace. */
  readonly traceparent: string | null;

  /** @internal */
  constructor(turn: native.Turn, keeper: Keeper) {
    super(turn.guard, keeper, 'the claim on an item of the queue');
    const item = turn.item as QueueItem;
    ({ value: this.value, name: this.name, priority: this.priority, deliveries: this.deliveries } = item);
    ({ id: this.id, lastError: this.lastError, traceparent: this.traceparent } = item);
    this.#guard = turn.guard;
  }

  /** @internal */
  override scope<T>(work: (guard: this) => T): Promise<Awaited<T>> {
    return continuing(this.traceparent, () => super.scope(work));
  }

  /** Returns the item to the queue, or sets it aside after its last delivery. Does nothing once the claim has ended.
   * Rejects with `LockLostError` if it was lost before. */
  override async release(options?: ReleaseOptions): Promise<void> {
    const { delayMs, error, signal } = known(options, ['delayMs', 'error', 'signal']);
    if (delayMs !== undefined) call(() => this.#guard.setDelay(delayMs));
    if (error !== undefined && error !== null) this.setError(error);
    await super.release({ signal });
  }

  /** Sets the item aside as a dead letter now, because no retry can help. `error` is an error or a text. */
  async reject(error: unknown, options?: Waiting): Promise<void> {
    const { signal } = known(options, ['signal']);
    this.#guard.setRejected();
    await this.release({ error, signal });
  }

  /** Returns the item after so many milliseconds. This delivery does not count. */
  async postpone(delayMs: Duration, options?: Waiting): Promise<void> {
    const { signal } = known(options, ['signal']);
    const delay = milliseconds('delayMs', delayMs);
    call(() => this.#guard.setDelay(delay));
    this.#guard.setPostponed();
    await this.release({ signal });
  }

  /** Removes the item for good. Rejects with `LockLostError` if the claim was lost or released before. After
   * `UnavailableError`, `TimeoutError` or an abort, the item may or may not come back. */
  async ack(options?: Waiting): Promise<void> {
    await this.finish(known(options, ['signal']));
  }
}
