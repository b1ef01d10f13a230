/** The retry loop for the HTTP libraries whose calls return promises. */

import { finished } from 'node:stream';
import { outcomeOfAbort, type Pick } from '../pick.js';
import type { Attempt } from './attempts.js';
import type { Head } from './classify.js';
import { type Ending, endWithError, endWithStatus, type HttpAttempts, type Verdict } from './http.js';
import { Timeouts } from './timeouts.js';

/** One attempt, in the terms of a library whose responses are of type `R`. */
export interface Transfer<R> {
  /** `expiry` is aborted by the policy's timeouts, if it has any. */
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

/** Sends a request to `first` and then to other instances, until a result is final. `signal` is the caller's. */
export async function exchange<R>(
  attempts: HttpAttempts,
  first: Pick,
  signal: { aborted: boolean; reason?: unknown } | null | undefined,
  prepare: (pick: Pick, added: Attempt['headers']) => Transfer<R>,
): Promise<R> {
  for (let pick = first; ; ) {
    const attempt = attempts.send(pick);
    const transfer = prepare(pick, attempt.headers);
    const timeouts: Timeouts = new Timeouts(attempts, (error) => expiry?.abort(error));
    const expiry = timeouts.running ? new AbortController() : undefined;
    let received: { response: R; head: Head } | undefined;
    let body: Buffer | undefined;
    let verdict: Verdict | undefined;
    let failure: unknown;
    const isUnsent = signal?.aborted;
    try {
      const response = await attempt.run(() => transfer.send(expiry?.signal));
      attempt.responded();
      timeouts.responded();
      received = { response, head: transfer.head(response) };
      if (attempts.classifier.needsBody(received.head)) body = await transfer.peek(response, received.head);
    } catch (error) {
      let ending = timeouts.expired ? 'timeout' : transfer.outcome(error);
      if (signal?.aborted) ending = isUnsent ? 'excused' : outcomeOfAbort(signal.reason);
      if (ending === 'cancelled' && transfer.hadHead?.(error)) ending = 'excused';
      verdict = endWithError(attempt, ending, error, received?.head.status);
      failure = error;
      // Otherwise the caller meets the error of a broken body when it reads it, as without inspection.
      if (signal?.aborted || timeouts.expired) received = undefined;
    }
    try {
      if (received && !verdict) {
        verdict = attempts.judge(attempt, received.head, body);
        endWithStatus(attempt, received.head.status, verdict);
      }
      const next = verdict && !signal?.aborted ? attempts.retry(verdict, pick, timeouts.tryExpired) : null;
      if (next === null) {
        if (!received) throw failure;
        const response = transfer.finish ? await transfer.finish(received.response) : received.response;
        const stream = timeouts.running && transfer.stream(response);
        if (stream) finished(stream as never, () => timeouts.stop());
        else timeouts.stop();
        return response;
      }
      pick = next;
    } catch (error) {
      abandon();
      throw error;
    }
    abandon();

    function abandon(): void {
      timeouts.stop();
      if (received) discard(transfer.stream(received.response));
    }
  }
}

/** Closes a web or Node.js stream. Reading it could take long, with an instance in trouble. */
export function discard(stream: { cancel?(): Promise<void>; destroy?(): void } | null): void {
  stream?.cancel?.().catch(() => {});
  stream?.destroy?.();
}
