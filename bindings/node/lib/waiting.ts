/** Bounded waits. The timers come from `node:timers`, which Jest's fake timers leave alone. */

import { clearTimeout, setTimeout } from 'node:timers';

/** The result of `promise`, or `undefined` after `milliseconds`. The limit does not keep the process alive. */
export function atMost<T>(milliseconds: number, promise: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    // Node turns a longer delay into 1 ms.
    const timer = setTimeout(() => resolve(undefined), Math.min(milliseconds, 2 ** 31 - 1)).unref();
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
