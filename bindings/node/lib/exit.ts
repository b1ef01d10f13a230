/** The end of the process: clients that are open are closed, within a second. */

import { runInThisContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';
import { native } from './native.js';

/** What must stay although nobody refers to it: a registration without a variable is one still. */
export const open = new Set<object>();

/** Keeps a client, and with it what it holds, until it is closed or the process ends. */
export function opened(client: object): void {
  open.add(client);
  native.closeAtFatalSignals(isMainThread);
  // Jest gives each test file its own copy of this module, and a copy of `process` that emits nothing.
  const host: NodeJS.EventEmitter = runInThisContext('process');
  // A worker's clients are closed when its environment ends, also by `terminate()`.
  if (!isMainThread || host.listeners('exit').includes(native.shutDown)) return;
  host.once('exit', native.shutDown);
  // Node restores a signal's default action when its last listener goes.
  host.on('removeListener', () => native.closeAtFatalSignals(true));
}
