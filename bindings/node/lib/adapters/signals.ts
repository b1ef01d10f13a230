/** Delays a termination signal until the process's registered servers and workers have drained. */

import { constants } from 'node:os';
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';

/** npm forwards a Ctrl-C that the process has also received from the terminal. */
const DUPLICATE_MS = 200;
/** Time for a program whose servers have closed to end by itself, with its own exit code. */
const EXIT_GRACE_MS = 1_000;

/** A server to close, or a worker to stop, at a signal. */
export interface Subscriber {
  /** Whether the server has closed in time. Never rejects. */
  stop(isFatal: boolean): Promise<unknown>;
  /** Whether it is left alone when the program handles the signal. */
  onlyIfFatal: boolean;
  /** Whether any second signal ends the process at once. By default only SIGINT does. */
  endsAtSecondSignal?: boolean;
}

const bySignal = new Map<NodeJS.Signals, { all: Set<Subscriber>; listener: (name?: string) => void }>();
/** When the signal arrived that is ending the process. */
let endingSince: number | undefined;

/** Returns the function that unsubscribes. */
export function subscribe(signal: NodeJS.Signals, subscriber: Subscriber): () => void {
  const all = bySignal.get(signal)?.all ?? new Set();
  // `process.emit('SIGTERM')` passes no name, and ends no process.
  const listener = (name?: string) => receive(signal, [...all], name === signal && !isHandledByProgram(signal));
  // First, in order to see the program's `once` listeners.
  process.prependListener(signal, listener);
  stopListening(signal);
  bySignal.set(signal, { all: all.add(subscriber), listener });
  return () => {
    all.delete(subscriber);
    if (all.size === 0 && endingSince === undefined) stopListening(signal);
  };
}

function stopListening(signal: NodeJS.Signals): void {
  const listener = bySignal.get(signal)?.listener;
  if (listener) process.off(signal, listener);
}

function receive(signal: NodeJS.Signals, all: Subscriber[], isFatal: boolean): void {
  if (!isFatal) {
    // The program's handler may count the listeners, or raise the signal again.
    stopListening(signal);
    for (const { stop, onlyIfFatal } of all) if (!onlyIfFatal) void stop(false);
  } else if (endingSince === undefined) {
    endingSince = performance.now();
    void drainAndRaise(signal, all);
  } else if (signal === 'SIGINT' || all.some(({ endsAtSecondSignal }) => endsAtSecondSignal)) {
    if (performance.now() - endingSince > DUPLICATE_MS) raise(signal);
  }
}

async function drainAndRaise(signal: NodeJS.Signals, all: Subscriber[]): Promise<void> {
  const closed = await Promise.all(all.map(({ stop }) => stop(true)));
  if (closed.every(Boolean) && all.some(({ onlyIfFatal }) => !onlyIfFatal))
    await sleep(EXIT_GRACE_MS, undefined, { ref: false });
  raise(signal);
}

/** signal-exit, which many tools load, only observes: it ends the process when it is the last listener. */
function isHandledByProgram(signal: NodeJS.Signals): boolean {
  const version3 = Reflect.get(process, '__signal_exit_emitter__')?.count ?? 0;
  const version4 = Reflect.get(globalThis, Symbol.for('signal-exit emitter'))?.count ?? 0;
  return process.listenerCount(signal) > 1 + version3 + version4;
}

/** Lets the signal take its course. The addon's handler closes the clients. */
function raise(signal: NodeJS.Signals): void {
  stopListening(signal);
  endingSince = undefined;
  if (!process.emit(signal, signal)) process.kill(process.pid, signal);
  // The kernel does not let the signal end process 1, which would live on without its port.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
}
