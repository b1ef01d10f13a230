/** A registration that is kept alive. */

import type { InstanceDescription, InstanceStatus, RemovalReason } from '../native/index.js';
import { Kept } from './held.js';
import type { Keeper } from './keeper.js';
import { warn } from './logs.js';
import { call, native, run } from './native.js';
import type { Waiting } from './native.js';
import { callable, known } from './options.js';
import type { Duration } from './options.js';
import { Stream } from './stream.js';
import { atMost } from './waiting.js';

/** The events of a registration. */
export interface RegistrationEvents {
  evicted: [reason: RemovalReason];
}

/** What callers of an instance should know. */
export interface RegisterOptions extends Omit<InstanceDescription, 'address' | 'ttlMs'>, Waiting {
  /** How long it stays when the program vanishes, 1 s to 1 h; 10,000 ms by default. */
  ttlMs?: Duration | undefined;
}

/** @internal */
export const INSTANCE = ['id', 'weight', 'zone', 'version', 'metadata', 'status', 'ttlMs'] as const;

/** @internal */
export const REGISTER = [...INSTANCE, 'signal'] as const;

/** @internal A port may be a number. */
export function addressText(address: string | number): string {
  return typeof address === 'number' ? String(address) : address;
}

/** Registers an instance through a client or a leadership. */
export async function register(
  registrar: native.Core | native.Guard,
  keeper: Keeper,
  service: string,
  address: string | number,
  options: RegisterOptions | undefined,
): Promise<Registration> {
  const { signal, ...instance } = known(options, REGISTER);
  const text = addressText(address);
  const registration = await run((cancel) => registrar.register(service, { ...instance, address: text }, cancel), signal);
  return new Registration(registration, keeper);
}

/** Whether a health check succeeds in time; `null` if it returns nothing. */
export async function passes(healthy: () => boolean | Promise<boolean>, timeoutMs: number): Promise<boolean | null> {
  try {
    const [result] = (await atMost(timeoutMs, Promise.all([healthy()]))) ?? [false];
    return result === undefined ? null : Boolean(result);
  } catch {
    return false;
  }
}

/** @internal */
export const CHECK_INTERVAL_MS = 3_000;

/** @internal Calls `healthy` for each of the core's checks, in the background. */
export function answer(checks: () => native.Stream, healthy: () => boolean | Promise<boolean>): void {
  new Stream<native.Check>(call(checks), undefined).on('data', async (question) => {
    question.report(await passes(healthy, question.patienceMs()));
  });
}

/** What of a registered instance changes. */
export interface UpdateOptions extends Waiting {
  status?: InstanceStatus | undefined;
  /** 0 to 65535. */
  weight?: number | string | undefined;
  /** Replaces all of it. */
  metadata?: Record<string, string> | undefined;
}

/** How health is checked. */
export interface CheckOptions {
  /** Milliseconds from an answer to the next call; 3,000 by default. */
  intervalMs?: Duration | undefined;
}

/**
 * A registered instance. It stays registered, through broken connections and restarted servers,
 * until it is deregistered, its client is closed, or the process ends. It does not keep the process
 * alive. Emits `evicted` if somebody else removes it, or registers its id. Only a replaced one
 * returns, when the other program has gone.
 */
export class Registration extends Kept<RegistrationEvents> implements AsyncDisposable {
  readonly #native: native.Registration;
  readonly id: string;
  readonly namespace: string;
  readonly service: string;
  readonly address: string;

  /** @internal */
  constructor(registration: native.Registration, keeper: Keeper) {
    super(registration, keeper, 'evicted');
    this.#native = registration;
    ({ id: this.id, namespace: this.namespace, service: this.service, address: this.address } = registration);
    if (registration.warning !== null) warn(registration.warning);
  }

  /** Of the record, as the server last said; 0 once deregistered. */
  get revision(): number {
    return call(() => this.#native.revision());
  }

  /** Why somebody else removed or replaced it, if so. */
  get evicted(): RemovalReason | null {
    return call(() => this.#native.evicted());
  }

  /** Changes what is given. */
  async update(options: UpdateOptions): Promise<void> {
    const { signal, ...change } = known(options, ['status', 'weight', 'metadata', 'signal']);
    await run((cancel) => this.#native.update(change as native.InstanceChange, cancel), signal);
  }

  /**
   * Calls `healthy` now and again, for as long as the instance is registered, in the place of any check
   * before. `true` makes the instance up. `false`, an error, or no answer within the interval (at least
   * 2 s) make one down that is up; so does a blocked event loop. One that is draining stays so.
   */
  check(healthy: () => boolean | Promise<boolean>, options?: CheckOptions): void {
    const { intervalMs = CHECK_INTERVAL_MS } = known(options, ['intervalMs']);
    callable('health check', healthy);
    answer(() => this.#native.checks(intervalMs), healthy);
  }

  /** Removes the instance; does nothing the second time. */
  async deregister(options?: Waiting): Promise<void> {
    await this.giveUp((cancel) => this.#native.deregister(cancel), options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.deregister();
  }

  protected override gone(): void {
    const reason = this.evicted;
    if (reason !== null) this.emit('evicted', reason);
  }
}
