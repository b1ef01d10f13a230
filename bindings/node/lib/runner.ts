/** The loop behind the `run` of a queue, a schedule and a group of partitions. */

import { inspect } from 'node:util';
import { isGeneratorFunction } from 'node:util/types';
import { subscribe } from './adapters/signals.js';
import { codeBehind, InvalidArgumentError, summary } from './errors.js';
import type { Finishable } from './guards.js';
import { call, type native, run } from './native.js';
import { callable } from './options.js';

/** The option of a `run` that goes on until it is stopped. */
export interface Stoppable {
  /** Stops `run`, which resolves once the work in hand is finished. SIGTERM and SIGINT do the same and then end the
   * process, unless the program listens for them. */
  signal?: AbortSignal | undefined;
}

/** Calls `work` for each turn of the runner that `start` returns, with the guard that `deliver` makes of the turn. */
export async function runTurns<G extends Finishable>(
  start: () => native.Runner,
  deliver: (turn: native.Turn) => G,
  work: (guard: G) => unknown,
  signal: AbortSignal | undefined,
): Promise<void> {
  callable('argument of run', work);
  if (isGeneratorFunction(work)) {
    throw new InvalidArgumentError('the body of a generator would never run; pass a plain function');
  }
  const runner = call(start);
  const stop = (): void => runner.stop();
  if (signal?.aborted) stop();
  signal?.addEventListener('abort', stop);

  const lane = async (): Promise<void> => {
    const inProgress = new Set<Promise<void>>();
    try {
      for (;;) {
        const turn = await run(() => runner.next(), undefined);
        if (!turn) return;
        const working: Promise<void> = workOn(runner, turn.guard, deliver(turn), work).finally(() =>
          inProgress.delete(working),
        );
        if (runner.isOpenEnded) inProgress.add(working);
        else await working;
      }
    } finally {
      await Promise.allSettled(inProgress);
    }
  };
  const lanes = Promise.allSettled(Array.from({ length: runner.lanes }, lane));
  const drain = async (isFatal: boolean): Promise<unknown> => {
    if (isFatal) stop();
    return lanes;
  };
  const subscriptions = (['SIGTERM', 'SIGINT'] as const).map((name) =>
    subscribe(name, { stop: drain, onlyIfFatal: false, endsAtSecondSignal: true }),
  );
  const ends = await lanes;
  for (const unsubscribe of subscriptions) unsubscribe();
  signal?.removeEventListener('abort', stop);
  for (const end of ends) if (end.status === 'rejected') throw end.reason;
}

async function workOn<G extends Finishable>(
  runner: native.Runner,
  turn: native.Guard,
  guard: G,
  work: (guard: G) => unknown,
): Promise<void> {
  // This wait keeps the process alive.
  guard.waitLost().catch(() => {});
  let hasFailed = false;
  const attempt = async (): Promise<void> => {
    try {
      await work(guard);
    } catch (error) {
      if (guard.isOrderlyEnd(error)) return;
      hasFailed = true;
      await runner.failed(turn, summary(error), inspect(error), codeBehind(error));
      throw error;
    }
  };
  await guard.finishAfter(attempt).catch((error) => hasFailed || runner.unconfirmed(turn, summary(error)));
}
