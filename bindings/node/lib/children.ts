/** Child processes that a guard's signal has aborted. Their promises reject at once, but they may work on. */

import { subscribe } from 'node:diagnostics_channel';
import { type EventEmitter, errorMonitor } from 'node:events';

/** The exits of aborted children, by the reason of the abort. */
const exits = new WeakMap<object, Promise<unknown>>();
/** The subscription stays: each change of it resets a prototype, which slows all code down. */
let isSubscribed = false;

function observe(message: unknown): void {
  const child = (message as { process: EventEmitter }).process;
  child.on(errorMonitor, ({ name, cause }: Error) => {
    if (name !== 'AbortError' || typeof cause !== 'object' || cause === null) return;
    exits.set(cause, Promise.all([exits.get(cause), new Promise((resolve) => child.once('exit', resolve))]));
  });
}

/** Settles like `work`, once the children that were aborted with the `reason` have exited. */
export async function withChildren<T>(work: () => T, reason: () => object): Promise<Awaited<T>> {
  if (!isSubscribed) subscribe('child_process', observe);
  isSubscribed = true;
  try {
    return await work();
  } finally {
    await exits.get(reason());
  }
}
