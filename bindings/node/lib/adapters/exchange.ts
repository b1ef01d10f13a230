/** The retry loop for the HTTP libraries whose calls return promises. */

import { finished } from 'node:stream';
import { outcomeOfAbort, type Pick } from '../pick.js';
import type { Attempt } from './attempts.js';
import type { Head } from './classify.js';
import { type Ending, endWithError, endWithStatus, type HttpAttempts, type Verdict } from './http.js';
import { Race } from './race.js';
import { Timeouts } from './timeouts.js';

/** One attempt, in the terms of a library whose responses are of type `R`. */
export interface Transfer<R> {
  /** `expiry` is aborted by the policy's timeouts, or when a hedged request no longer needs the attempt. */
  send(expiry: AbortSignal | undefined): Promise<R>;
  /** The meaning of an error of `send` or `peek`. */
  outcome(error: unknown): Ending;
  /** Whether a `send` that also reads the body was cancelled after the head, whose latency is unknown. */
  hadHead?(error: unknown): boolean;
  head(response: R): Head;
  /** The decompressed body, if it is small enough to inspect. The response stays unread. */
  peek(response: R, head: Head): Promise<Buffer | undefined>;
  /** The stream of a body that is still arriving. */
  stream(response: R): object | null;
  /** Completes the last response, outside its attempt. */
  finish?(response: R): Promise<R>;
}

type CallersSignal = { aborted: boolean; reason?: unknown } | null | undefined;
type Prepare<R> = (pick: Pick, added: Attempt['headers']) => Transfer<R>;

/** The part of a request or its copy in their race. */
interface Heat {
  /** Aborted once the other has ended the request. */
  lost: AbortSignal;
  /** Whether the caller gets the result that has this verdict. */
  decides(verdict: Verdict | undefined): boolean;
}

/** Sends a request to `first` and then to other instances, until a result is final. `signal` is the caller's. */
export function exchange<R>(
  attempts: HttpAttempts,
  first: Pick,
  signal: CallersSignal,
  prepare: Prepare<R>,
): Promise<R> {
  let start: (pick: Pick) => void;
  const race = Race.of(attempts, (pick) => start(pick));
  if (race === undefined) return run(attempts, first, signal, prepare);
  return new Promise((resolve, reject) => {
    start = (pick) => {
      const lost = new AbortController();
      const runner = { lose: (reason: Error) => lost.abort(reason) };
      let hasWon = false;
      const decides = (verdict: Verdict | undefined): boolean => {
        hasWon ||= race.decides(runner, verdict);
        return hasWon;
      };
      race.enter(runner);
      run(attempts, pick, signal, prepare, { lost: lost.signal, decides }).then(resolve, (error) => {
        if (decides(undefined)) reject(error);
      });
    };
    start(first);
  });
}

/** Runs an attempt and its retries. Rejects if its result does not decide the race. */
async function run<R>(
  attempts: HttpAttempts,
  first: Pick,
  signal: CallersSignal,
  prepare: Prepare<R>,
  heat?: Heat,
): Promise<R> {
  for (let pick = first; ; ) {
    const attempt = attempts.send(pick);
    const transfer = prepare(pick, attempt.headers);
    const timeouts = Timeouts.of(attempts, (error) => expiry?.abort(error));
    const expiry: AbortController | undefined = timeouts?.running || heat ? new AbortController() : undefined;
    heat?.lost.addEventListener('abort', () => expiry?.abort(heat.lost.reason));
    let received: { response: R; head: Head } | undefined;
    let body: Buffer | undefined;
    let verdict: Verdict | undefined;
    let failure: unknown;
    const isUnsent = signal?.aborted;
    try {
      const response = await attempt.run(() => transfer.send(expiry?.signal));
      attempt.responded();
      timeouts?.responded();
      received = { response, head: transfer.head(response) };
      if (attempts.classifier.needsBody(received.head)) body = await transfer.peek(response, received.head);
    } catch (error) {
      let ending = timeouts?.expired ? 'timeout' : transfer.outcome(error);
      if (heat?.lost.aborted) ending = 'cancelled';
      if (signal?.aborted) ending = isUnsent ? 'excused' : outcomeOfAbort(signal.reason);
      if (ending === 'cancelled' && transfer.hadHead?.(error)) ending = 'excused';
      verdict = endWithError(attempt, ending, error, received?.head.status);
      failure = error;
      // Otherwise the caller meets the error of a broken body when it reads it, as without inspection.
      if (signal?.aborted || timeouts?.expired) received = undefined;
    }
    try {
      if (received && !verdict) {
        verdict = attempts.judge(attempt, received.head, body);
        endWithStatus(attempt, received.head.status, verdict);
      }
      const isOver = signal?.aborted || heat?.lost.aborted;
      const next = verdict && !isOver ? attempts.retry(verdict, pick, timeouts?.tryExpired) : null;
      if (next === null) {
        if (heat?.decides(verdict) === false || !received) throw failure;
        const response = transfer.finish ? await transfer.finish(received.response) : received.response;
        const stream = timeouts?.running && transfer.stream(response);
        if (stream) finished(stream as never, () => timeouts?.stop());
        else timeouts?.stop();
        return response;
      }
      pick = next;
    } catch (error) {
      abandon();
      throw error;
    }
    abandon();

    function abandon(): void {
      timeouts?.stop();
      if (received) discard(transfer.stream(received.response));
    }
  }
}

/** Closes a web or Node.js stream. Reading it could take long, with an instance in trouble. */
export function discard(stream: { cancel?(): Promise<void>; destroy?(): void } | null): void {
  stream?.cancel?.().catch(() => {});
  stream?.destroy?.();
}
