/** Runs a request beside its hedged copy. */

import type { native } from '../native.js';
import type { Pick } from '../pick.js';
import type { Attempts } from './attempts.js';
import { MAX_DELAY_MS } from './timeouts.js';

/** The request or its copy, with its retries. */
export interface Runner {
  /** Cancels its attempt, and prevents a retry. */
  lose(reason: Error): void;
}

/** The first good response wins, or else the last result. */
export class Race {
  readonly #runners = new Set<Runner>();
  readonly #timer: NodeJS.Timeout;

  /** `undefined` unless the request can be hedged. Call it after the first pick. */
  static of(attempts: Attempts, sendCopy: (pick: Pick) => void): Race | undefined {
    const delayMs = attempts.hedgeDelayMs();
    if (delayMs === null) return undefined;
    return new Race(delayMs, () => {
      const pick = attempts.hedge();
      if (pick !== null) sendCopy(pick);
    });
  }

  private constructor(delayMs: number, hedge: () => void) {
    this.#timer = setTimeout(hedge, Math.min(Math.ceil(delayMs), MAX_DELAY_MS)).unref();
  }

  get runners(): ReadonlySet<Runner> {
    return this.#runners;
  }

  /** Adds a runner, in the place of the one that it retries. */
  enter(runner: Runner, retried?: Runner): void {
    if (retried) this.#runners.delete(retried);
    this.#runners.add(runner);
  }

  /**
   * Notes a runner's result, and returns whether the caller gets it. `verdict` is `undefined` for an end that the other
   * runner cannot make up for, such as the caller's abort.
   */
  decides(runner: Runner, verdict: native.Verdict | undefined): boolean {
    const isFinal = verdict === undefined || (verdict.outcome === 'ok' && !verdict.isMarked);
    if (!this.#runners.delete(runner) || (!isFinal && this.#runners.size > 0)) return false;
    clearTimeout(this.#timer);
    const losers = [...this.#runners];
    this.#runners.clear();
    for (const loser of losers) loser.lose(new DOMException('another attempt has ended the request', 'AbortError'));
    return true;
  }
}
