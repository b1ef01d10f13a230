/** Work that is divided among the live workers, each part with one owner. */

import { withChildren } from './children.js';
import { CancelledError, causes, InvalidArgumentError } from './errors.js';
import { Finishable } from './guards.js';
import type { Keeper } from './keeper.js';
import { type HoldLimits, type Limited, startLimits } from './limits.js';
import { call, type native, run, type Waiting } from './native.js';
import { count, type Duration, known, milliseconds, signalOf } from './options.js';
import { addressText, INSTANCE, type RegisterOptions } from './registration.js';
import { runTurns, type Stoppable } from './runner.js';
import type { Bytes } from './txn.js';

/** The options of a group of partitions. */
export interface PartitionsOptions extends Limited {
  /** The number of partitions, 1 to 16,384; all workers must state the same. Without it, the partitions are the names
   * that `add` and `remove` change. */
  count?: number | string | undefined;
  /** Milliseconds after this program's death until other workers take over; 10,000 by default. */
  ttlMs?: Duration | undefined;
  /** This worker's share relative to the others, 1 to 65535; 100 by default. */
  weight?: number | string | undefined;
  /** A stable name, with which a restarted worker gets its partitions back. A second live process with the same name
   * stands by. */
  worker?: string | undefined;
  /** How long the partitions of a worker with a stable name stay unowned and wait for its return, rounded up to
   * whole seconds; 30,000 ms by default. With 0 they move at once. */
  graceMs?: Duration | undefined;
  /** Milliseconds from a handover's request until the guard is lost, unless the function has returned; 30,000 by
   * default. */
  handoverTimeoutMs?: Duration | undefined;
}

const OPTIONS = ['count', 'ttlMs', 'weight', 'worker', 'graceMs', 'handoverTimeoutMs', 'limits'] as const;

/** A group of partitions. */
export class Partitions {
  readonly #group: native.Partitions;
  readonly #keeper: Keeper;
  readonly #limits: HoldLimits | undefined;
  readonly name: string;

  /** @internal */
  constructor(core: native.Core, keeper: Keeper, name: string, options: PartitionsOptions | undefined) {
    const { limits, count: given, ...settings } = known(options, OPTIONS);
    const size = given === undefined ? given : count('count', given);
    this.#group = call(() => core.partitions(name, { ...settings, count: size }));
    this.#limits = limits;
    this.#keeper = keeper;
    this.name = name;
  }

  /** Makes each later `run` register this instance for as long as it lasts. A pick of `service` with a key then goes to
   * the owner of that key's partition. */
  register(service: string, address: string | number, options?: Omit<RegisterOptions, 'signal'>): this {
    const instance = known(options, INSTANCE);
    call(() => this.#group.register(service, { ...instance, address: addressText(address) }));
    return this;
  }

  /** Joins the group as one worker, and calls `work` for each partition that it owns, all concurrently and through any
   * outage. `work` must return when its partition is `stopping`. An error is logged, and only that partition starts
   * again, after a backoff. A stop hands all partitions over, and `run` resolves when all calls have returned.
   * Rejects with `ConflictError` if the group has another count, and with `ClosedError` when the client is closed. */
  async run(work: (partition: Partition) => unknown, options?: Stoppable): Promise<void> {
    const { signal } = known(options, ['signal']);
    const start = () => this.#group.runner(startLimits(this.#limits));
    await runTurns(start, (turn) => new Partition(turn, this.#keeper), work, signal);
  }

  /** Stops every `run` of this handle, also later ones. */
  stop(): void {
    this.#group.stop();
  }

  /** Adds partitions to a group without a count: all of them, or none. A name that exists is no error. */
  async add(names: string | Iterable<string>, options?: Waiting): Promise<void> {
    await run((cancel) => this.#group.add(listOf(names), cancel), signalOf(options));
  }

  /** Removes partitions from a group without a count, and deletes their checkpoints. */
  async remove(names: string | Iterable<string>, options?: Waiting): Promise<void> {
    await run((cancel) => this.#group.remove(listOf(names), cancel), signalOf(options));
  }

  /** The name of the partition whose owner gets a pick with `key` as its `hash`. It asks no server. */
  partitionOf(key: Bytes | bigint | number): string {
    if (typeof key !== 'number' && typeof key !== 'bigint') return call(() => this.#group.partitionOf(key));
    const index = call(() => this.#group.indexOfHash(key));
    if (index === null) throw new InvalidArgumentError("in a group without a count, a key is a partition's name");
    return String(index);
  }
}

function listOf(names: string | Iterable<string>): string[] {
  if (typeof names === 'string') return [names];
  if (typeof names?.[Symbol.iterator] === 'function') return [...names];
  throw new InvalidArgumentError("the names must be a string or an array, such as ['a', 'b']");
}

/** A partition that this worker owns. A handover is not a loss: `save` and fenced writes work until the function has
 * returned. */
export class Partition extends Finishable {
  readonly #tenure: native.Tenure;
  #stop: AbortController | undefined;
  /** The partition's name; in a group with a count, its index as text. */
  readonly name: string;
  /** From 0 to the count minus 1; `null` in a group without a count. */
  readonly index: number | null;

  /** @internal */
  constructor({ guard, tenure }: native.Turn, keeper: Keeper) {
    super(guard, keeper, 'the partition');
    this.#tenure = tenure as native.Tenure;
    this.name = guard.name;
    this.index = this.#tenure.index;
  }

  /** The checkpoint that this owner has received, or last saved; `null` if there is none. */
  get checkpoint(): Buffer | null {
    return call(() => this.#tenure.checkpoint());
  }

  /** Stores the checkpoint for the next owner, at most 16 KiB. Rejects with `LockLostError` if the partition is lost. */
  async save(value: Bytes, options?: Waiting): Promise<void> {
    await run((cancel) => this.#tenure.save(value, cancel), signalOf(options));
  }

  /** Whether the function must return: a handover is requested, the run is stopped, or the partition is lost. */
  get stopping(): boolean {
    return this.#tenure.isStopping();
  }

  /** Aborted when the partition is `stopping`; `signal` is aborted only by a loss. A function that rejects because of
   * this signal counts as having returned. */
  get stopSignal(): AbortSignal {
    if (this.#stop === undefined) {
      this.#stop = new AbortController();
      if (this.stopping) this.#signalStop();
      else this.waitStopping().catch(() => {});
    }
    return this.#stop.signal;
  }

  /** Waits until the partition is `stopping`; `false` when `timeoutMs` is up. */
  async waitStopping(timeoutMs?: Duration, options?: Waiting): Promise<boolean> {
    const { signal } = known(options, ['signal']);
    const timeout = timeoutMs === undefined ? timeoutMs : milliseconds('timeoutMs', timeoutMs);
    const isStopping = await run((cancel) => this.#tenure.waitStopping(timeout, cancel), signal);
    if (isStopping) this.#signalStop();
    return isStopping;
  }

  /** @internal The next owner also waits for the child processes that `stopSignal` has aborted. */
  override scope<T>(work: (guard: this) => T): Promise<Awaited<T>> {
    return withChildren(
      () => super.scope(work),
      () => this.#stop?.signal.reason,
    );
  }

  /** @internal */
  override isOrderlyEnd(error: unknown): boolean {
    return causes(error).includes(this.#stop?.signal.reason);
  }

  #signalStop(): void {
    this.#stop?.abort(new CancelledError(`the partition "${this.name}" is stopping`));
  }
}
