/** The lanes of every `run`. The core's runner starts them, and decides what a job's end does. */

import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { isGeneratorFunction } from 'node:util/types';
import { subscribe } from './adapters/signals.js';
import { CancelledError, InvalidArgumentError } from './errors.js';
import type { Fenced } from './guards.js';
import { call, type native, run } from './native.js';
import { callable } from './options.js';

/** The option of a `run` that goes on until it is stopped. */
export interface Stoppable {
  /** Stops `run`, which resolves once the work in hand is finished. SIGTERM and SIGINT do the same and then end the
   * process, unless the program listens for them. */
  signal?: AbortSignal | undefined;
}

/** Calls `work` for each turn of the runner that `start` returns, with the guard that `deliver` makes of the turn.
 * `concludes`: `run` has a result, so it cannot resolve at a signal. */
export async function runTurns<G extends Fenced>(
  start: () => native.Runner,
  deliver: (turn: native.Turn) => G,
  work: (guard: G) => unknown,
  signal: AbortSignal | undefined,
  concludes = false,
): Promise<void> {
  callable('argument of run', work);
  if (isGeneratorFunction(work)) {
    throw new InvalidArgumentError('the body of a generator would never run; pass a plain function');
  }
  const runner = call(start);
  const stop = (): void => runner.stop();
  if (signal?.aborted) stop();
  signal?.addEventListener('abort', stop);

  const lane = async (pending: native.PendingTurn | undefined | null): Promise<void> => {
    while (pending) {
      // A signal that has waited for the event loop as long as this turn comes first.
      await setImmediate();
      const turn = pending.deliver();
      pending = turn && (await deliver(turn).completeAfter(work));
    }
  };
  const dispatch = async (): Promise<void> => {
    const next = () => run(() => runner.next(), undefined);
    for (let turn = await next(); turn; turn = await next()) void lane(turn);
  };
  const ended = dispatch();
  let isEnding = false;
  const drain = async (isFatal: boolean): Promise<unknown> => {
    isEnding ||= isFatal;
    if (isFatal) stop();
    return Promise.allSettled([ended]);
  };
  const subscriptions = (['SIGTERM', 'SIGINT'] as const).map((name) =>
    subscribe(name, { stop: drain, onlyIfFatal: concludes, endsAtSecondSignal: true }),
  );
  try {
    await ended;
  } catch (error) {
    if (!(error instanceof CancelledError)) throw error;
    // The signal ends the process once the other loops have drained, which an unhandled rejection would cut short.
    if (isEnding) await sleep(2 ** 31 - 1);
    throw new CancelledError(error.message, { cause: signal?.reason });
  } finally {
    for (const unsubscribe of subscriptions) unsubscribe();
    signal?.removeEventListener('abort', stop);
  }
}
