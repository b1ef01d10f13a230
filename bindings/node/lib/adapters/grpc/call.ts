/** One call on a gRPC channel: its pick, the policy's deadline, and the report of its status. */

import type { experimental, Metadata, StatusObject } from '@grpc/grpc-js';
import type { Client } from '../../client.js';
import { InvalidArgumentError } from '../../errors.js';
import { native } from '../../native.js';
import type { Pick } from '../../pick.js';
import { type Attempt, Attempts, type OutgoingRequest, REFUSED_HEADER } from '../attempts.js';

/** The module `@grpc/grpc-js`. The host passes it in, because it must be the copy that the host uses. */
export type Grpc = typeof import('@grpc/grpc-js');

/** Throws for a version with the earlier interfaces of resolvers and interceptors, which would fail only in a call. */
export function checkVersion(grpc: Grpc): void {
  if (typeof grpc?.experimental?.statusOrFromValue !== 'function') {
    throw new InvalidArgumentError('the second argument must be the module @grpc/grpc-js 1.14 or newer');
  }
}

/** The state of the connection to an instance; `unknown` if the resolver has not listed it. */
export type Connection = 'ready' | 'connecting' | 'failed' | 'unknown';

/** The trailer in which a rejected call learns when to retry. */
const PUSHBACK = 'grpc-retry-pushback-ms';

const OK = native.grpcOutcome(0, '');

/** How many instances without a connection a call passes over before it waits or fails. */
const MAX_SKIPPED = 8;

/** The key of the metadata option in which the interceptor hands a call to the channel. */
export const CALL = Symbol('quorate.call');

/** The calls by their pick information, which is all that a picker learns about them. */
export const calls = new WeakMap<object, ChannelCall>();

/** The text of a metadata key, with several values joined as in HTTP. */
export function textOf(metadata: Metadata, name: string): string | undefined {
  return metadata.get(name).join(',') || undefined;
}

/** Sets metadata; an empty value removes the key. */
export function setText(metadata: Metadata, name: string, value: string | undefined): void {
  // Metadata rejects what a forwarded HTTP header may have: tabs, and bytes beyond ASCII.
  if (value && /^[\t -~]*$/.test(value)) metadata.set(name, value.replaceAll('\t', ' '));
  else metadata.remove(name);
}

/** A gRPC call as an HTTP request. */
export function outgoing(path: string, metadata: Metadata): OutgoingRequest {
  return { method: 'POST', path, header: (name) => textOf(metadata, name) };
}

/** Starts a `ChannelCall` for each call on a channel to `service`. */
export function configSelector(grpc: Grpc, client: Client, service: string): experimental.ConfigSelector {
  // A call that waited for the resolver arrives here in the context of another one.
  const traits = { idempotent: false, repeatable: false, inherits: false };
  return {
    invoke(path, metadata) {
      const intercepted = (metadata.getOptions() as { [CALL]?: ChannelCall })[CALL];
      const call = intercepted ?? new ChannelCall(grpc, new Attempts(client, outgoing(path, metadata), {}, traits));
      const remainingMs = call.start(service);
      const timeout =
        remainingMs === null ? undefined : grpc.experimental.parseDuration(`${(remainingMs / 1000).toFixed(3)}s`);
      const pickInformation = {};
      calls.set(pickInformation, call);
      return {
        methodConfig: { name: [], timeout: timeout ?? undefined },
        pickInformation,
        status: grpc.status.OK,
        dynamicFilterFactories: [{ createFilter: () => filter(call) }],
      };
    },
    unref() {},
  };
}

/** Unlike a picker's callbacks, a filter sees the end of every call, also of one that was never sent. */
function filter(call: ChannelCall): experimental.Filter {
  return {
    sendMetadata: (metadata) => metadata,
    sendMessage: (message) => message,
    receiveMessage(message) {
      call.hasMessage = true;
      return message;
    },
    receiveMetadata(metadata) {
      call.responded();
      return metadata;
    },
    receiveTrailers(status) {
      call.end(status);
      return status;
    },
  };
}

/** One attempt of a gRPC call. */
export class ChannelCall {
  /** The pick and its verdict, once the call has ended on an instance that allows a retry. */
  result: { pick: Pick; verdict: native.Verdict } | undefined;
  /** Whether the instance has sent a response message. */
  hasMessage = false;
  readonly #grpc: Grpc;
  readonly #attempts: Attempts;
  readonly #onStart: (() => void) | undefined;
  /** Set by `start`. */
  #service!: string;
  /** Why `start` got no pick. A second pick would count the failure twice. */
  #startError: unknown;
  #pick: Pick | null;
  #attempt: Attempt | undefined;
  /** The last pick that had no connection. A call that finds no other gets its span from it. */
  #unreachable: Pick | null = null;
  #ended = false;

  /** A retry brings its `pick`. `onStart` is called when the policy's rules are known. */
  constructor(grpc: Grpc, attempts: Attempts, pick: Pick | null = null, onStart?: () => void) {
    this.#grpc = grpc;
    this.#attempts = attempts;
    this.#pick = pick;
    this.#onStart = onStart;
  }

  /** Picks, and returns what is left of the policy's `timeout`. */
  start(service: string): number | null {
    this.#service = service;
    try {
      this.#pick ??= this.#attempts.pick(service);
    } catch (error) {
      this.#startError = error;
    }
    this.#onStart?.();
    return this.#attempts.remainingMs;
  }

  /**
   * The address that takes the call, or that it waits for; `null` if none can be reached. Instances
   * without a connection are passed over, which is not a retry because nothing was sent.
   */
  choose(connection: (address: string) => Connection): string | null {
    // grpc-js also picks for a call that was cancelled right after its start.
    if (this.#ended) return null;
    const error = this.#startError;
    this.#startError = undefined;
    if (error !== undefined) throw error;
    if (this.#attempt !== undefined || (this.#pick !== null && connection(this.#pick.address) === 'unknown')) {
      // The connection closed before the instance took the call, or the instance is gone.
      this.#release();
    }
    const skipped: string[] = [];
    let pick = this.#pick ?? this.#attempts.pick(this.#service);
    this.#pick = null;
    while (pick !== null) {
      const state = connection(pick.address);
      if (state === 'ready') {
        this.#hold(pick);
        break;
      }
      this.#attempts.keep();
      if (state === 'failed') {
        pick.report('connect_fail');
        this.#unreachable = pick;
      } else if (this.#pick === null) {
        this.#pick = pick;
      } else {
        pick.release();
      }
      skipped.push(pick.id);
      pick = skipped.length < MAX_SKIPPED ? this.#attempts.pick(this.#service, skipped) : null;
    }
    return this.#pick?.address ?? null;
  }

  /** The call goes to the chosen instance with this metadata. */
  send(metadata: Metadata): void {
    this.#attempt = this.#begin(this.#pick as Pick);
    for (const [name, value] of Object.entries(this.#attempt.headers)) setText(metadata, name, value);
  }

  responded(): void {
    this.#attempt?.responded();
  }

  end({ code, details, metadata }: StatusObject): void {
    const pick = this.#ended ? null : (this.#pick ?? this.#unreachable);
    this.#ended = true;
    if (pick === null) return;
    const isOk = code === this.#grpc.status.OK;
    const isMarked = !isOk && textOf(metadata, REFUSED_HEADER) !== undefined;
    const { report, forbidsRetry } = isOk ? OK : native.grpcOutcome(code, details ?? '', textOf(metadata, PUSHBACK));
    const verdict = { outcome: report.outcome, retryAfterMs: report.retryAfterMs, status: code, isMarked };
    // A deadline is a usual way to leave a stream. That of the policy can fire a little early.
    const hasTimeLeft = (this.#attempts.remainingMs ?? Number.POSITIVE_INFINITY) > 5;
    if (verdict.outcome === 'timeout' && this.hasMessage && hasTimeLeft) verdict.outcome = 'cancelled';
    this.#attempts.note(verdict);
    const status = this.#grpc.status[code] ?? String(code);
    const errorType = isOk ? undefined : status;
    if (this.#attempt === undefined) {
      this.#attempts.keep();
      // The call has waited for a connection since its pick.
      pick.finish(verdict);
    }
    (this.#attempt ?? this.#begin(pick)).end(verdict, errorType, { 'rpc.status_code': status });
    if (pick === this.#pick && !forbidsRetry) this.result = { pick, verdict };
  }

  #begin(pick: Pick): Attempt {
    const method = this.#attempts.request.path.replace(/^\//, '');
    return this.#attempts.begin(pick, method, () => ({ 'rpc.system.name': 'grpc', 'rpc.method': method }));
  }

  #hold(pick: Pick | null): void {
    this.#pick?.release();
    this.#pick = pick;
  }

  #release(): void {
    this.#attempts.keep();
    this.#attempt?.excuse();
    this.#attempt?.end({ outcome: 'cancelled' });
    this.#attempt = undefined;
    this.#hold(null);
  }
}
