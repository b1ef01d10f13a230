/** The limits that replace a holder that hangs. */

import { call, native } from './native.js';
import { callable, type Duration, known } from './options.js';
import { answer, CHECK_INTERVAL_MS, type CheckOptions } from './registration.js';

/** Ends a lock, permit, leadership, claim or run although its process is alive. The guard signals its loss. The next
 * holder starts when the guard is released, and at the latest a TTL after the signal. */
export interface HoldLimits extends CheckOptions {
  /** Milliseconds from the grant until the guard ends. */
  maxHoldMs?: Duration | undefined;
  /** Called before waiting, and then repeatedly. `false`, an error, or no result within the interval (at least 2 s) end
   * the guard; so does a blocked event loop. A waiter leaves the wait queue until the check passes again. */
  healthy?: (() => boolean | Promise<boolean>) | undefined;
}

/** The option of every call that can limit its guard. */
export interface Limited {
  /** A health check and a longest hold; none by default. */
  limits?: HoldLimits | undefined;
}

/** The limits of one acquisition, with its health checks running. */
export function startLimits(limits: HoldLimits | undefined): native.Limits | undefined {
  if (limits === undefined) return undefined;
  const { maxHoldMs, healthy, intervalMs = CHECK_INTERVAL_MS } = known(limits, ['maxHoldMs', 'healthy', 'intervalMs']);
  const started = call(() => new native.Limits(maxHoldMs));
  if (healthy !== undefined) {
    callable('health check', healthy);
    answer(() => started.checks(intervalMs), healthy);
  }
  return started;
}
