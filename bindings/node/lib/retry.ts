/** Repeating a call through an outage. */

import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from './errors.js';

const MIN_PAUSE_MS = 500;

/** Calls `attempt` again after each retryable error. It must fail for good once `signal` is aborted. */
export async function retry<T>(
  attempt: () => Promise<T>,
  options: { signal: AbortSignal | undefined; maxPauseMs: number },
): Promise<T> {
  for (let pause = MIN_PAUSE_MS; ; pause = Math.min(2 * pause, options.maxPauseMs)) {
    try {
      return await attempt();
    } catch (error) {
      // A waiter's place in an election expires during a long outage.
      const hasExpired = error instanceof QuorateError && ['session_expired', 'lock_lost'].includes(error.code);
      if (!hasExpired && !(error instanceof QuorateError && error.retryable)) throw error;
    }
    await sleep(pause, undefined, options).catch(() => {});
  }
}
