/** Enforces a policy's `timeout` and `try_timeout` on one attempt. */

import type { Attempts } from './attempts.js';

/** `setTimeout` fires at once for a longer delay. */
export const MAX_DELAY_MS = 2 ** 31 - 1;

/** The timers of one attempt. `timeout` runs until the end of the response, `try_timeout` until its head. */
export class Timeouts {
  #total: NodeJS.Timeout | undefined;
  #try: NodeJS.Timeout | undefined;
  #expired: 'timeout' | 'try_timeout' | undefined;

  /** `undefined` unless the policy has a time limit. `expire` gets an error like that of `AbortSignal.timeout`. */
  static of(attempts: Attempts, expire: (error: Error) => void): Timeouts | undefined {
    const { timeoutMs, tryTimeoutMs } = attempts.routing;
    return timeoutMs === null && tryTimeoutMs === null ? undefined : new Timeouts(attempts, expire);
  }

  private constructor(attempts: Attempts, expire: (error: Error) => void) {
    const start = (field: 'timeout' | 'try_timeout', limitMs: number, delayMs: number): NodeJS.Timeout => {
      const fire = (): void => {
        this.stop();
        this.#expired = field;
        expire(new DOMException(`the call exceeded its policy's ${field} of ${limitMs} ms`, 'TimeoutError'));
      };
      return setTimeout(fire, Math.min(Math.ceil(delayMs), MAX_DELAY_MS)).unref();
    };
    const { timeoutMs, tryTimeoutMs } = attempts.routing;
    const remainingMs = attempts.remainingMs ?? Number.POSITIVE_INFINITY;
    if (timeoutMs !== null) this.#total = start('timeout', timeoutMs, remainingMs);
    if (tryTimeoutMs !== null && tryTimeoutMs < remainingMs)
      this.#try = start('try_timeout', tryTimeoutMs, tryTimeoutMs);
  }

  get running(): boolean {
    return this.#total !== undefined || this.#try !== undefined;
  }

  get expired(): boolean {
    return this.#expired !== undefined;
  }

  get tryExpired(): boolean {
    return this.#expired === 'try_timeout';
  }

  /** The head of the response has arrived. */
  responded(): void {
    clearTimeout(this.#try);
    this.#try = undefined;
  }

  stop(): void {
    this.responded();
    clearTimeout(this.#total);
    this.#total = undefined;
  }
}
