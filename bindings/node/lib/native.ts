/** The native addon, and errors of its calls as our classes. */

import * as native from '../native/index.js';
import { CancelledError, fromNative } from './errors.js';
import { serializable } from './json.js';
import type { Duration } from './options.js';
import { instanceList } from './views.js';

export { native };

native.setInstanceLists(instanceList);

/** What every call that waits takes. */
export interface Waiting {
  /** Withdraws the call when it is aborted; it then rejects with `CancelledError`. */
  signal?: AbortSignal | undefined;
}

/** Waits at most so long. */
export interface Timeout extends Waiting {
  /** Milliseconds. */
  timeoutMs?: Duration | undefined;
}

/** What is held outlives a program that vanishes by `ttlMs`. */
export interface Ttl extends Waiting {
  /** Milliseconds, rounded up to whole seconds; 10,000 by default. */
  ttlMs?: Duration | undefined;
}

/** Awaits a call, which its signal withdraws. */
export async function run<T>(
  start: (cancel: native.Cancel | undefined) => Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  if (signal === undefined) {
    try {
      return serializable(await start(undefined));
    } catch (error) {
      throw fromNative(error);
    }
  }
  if (signal.aborted) throw new CancelledError('the call was cancelled', { cause: signal.reason });
  const cancel = new native.Cancel();
  const abort = (): void => cancel.cancel();
  signal.addEventListener('abort', abort, { once: true });
  try {
    return serializable(await start(cancel));
  } catch (error) {
    throw fromNative(error, signal);
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

/** Makes a call that does not wait. */
export function call<T>(make: () => T): T {
  try {
    return make();
  } catch (error) {
    throw fromNative(error);
  }
}
