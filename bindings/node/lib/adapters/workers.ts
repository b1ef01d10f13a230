/** Servers that share their port with other processes: `node:cluster`, PM2's cluster mode, and `reusePort`. */

import cluster from 'node:cluster';
import type { Server } from 'node:net';
import { threadId } from 'node:worker_threads';
import { native } from '../native.js';
import { atMost } from '../waiting.js';

const PID_LIMIT = 2 ** 22;
/** Less than PM2's `listen_timeout`. */
const MAX_ANNOUNCEMENT_DELAY_MS = 2_000;

/** If the server shares its port, the number that tells it from the others: on the main thread, the PID. */
export function workerNumber(server: Server): number | undefined {
  const descriptor = (server as { _handle?: { fd?: number } })._handle?.fd ?? -1;
  return cluster.isWorker || native.reusesPort(descriptor) ? process.pid + threadId * PID_LIMIT : undefined;
}

/**
 * Delays the primary's `listening` event for this worker until `registered`. A reload ends the old worker at that
 * event, which would leave the address unlisted. Node has no hook for it, so this holds back the message, and the
 * program's later messages to keep their order.
 */
export function announceAfter(registered: Promise<unknown>): void {
  const { send } = process;
  if (!cluster.isWorker || send === undefined) return;
  let held: unknown[][] | undefined = [];
  const hold = (...args: unknown[]): boolean => {
    const { cmd, act } = Object(args[0]);
    const isHeld = cmd === 'NODE_CLUSTER' ? act === 'listening' : held?.length;
    if (!held || !isHeld) return Reflect.apply(send, process, args);
    held.push(args);
    return true;
  };
  const release = (): void => {
    const messages = held ?? [];
    held = undefined;
    process.off('exit', release);
    if (process.send === hold) process.send = send;
    if (process.connected) for (const args of messages) Reflect.apply(send, process, args);
  };
  process.send = hold;
  process.on('exit', release);
  void atMost(MAX_ANNOUNCEMENT_DELAY_MS, registered).then(release);
}
