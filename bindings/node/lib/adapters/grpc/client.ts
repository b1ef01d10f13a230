/** The gRPC client interceptor: the caller's context, labels, spans, `try_timeout` and retries. */

import { AsyncResource } from 'node:async_hooks';
import type { InterceptingListener, Interceptor, InterceptorOptions, Metadata, NextCall } from '@grpc/grpc-js';
import type { Client } from '../../client.js';
import type { native } from '../../native.js';
import { known } from '../../options.js';
import type { Pick } from '../../pick.js';
import { type AdapterOptions, Attempts, checkRetries } from '../attempts.js';
import { Race, type Runner } from '../race.js';
import { Timeouts } from '../timeouts.js';
import { CALL, ChannelCall, type Grpc, outgoing } from './call.js';

type Call = ReturnType<NextCall>;
type Listener = Partial<InterceptingListener>;
type MessageContext = Parameters<Call['sendMessageWithContext']>[0];

/** How calls are labelled and retried. */
export interface GrpcOptions extends AdapterOptions {
  /** Whether calls may run twice, for all methods or by path; `false` by default. */
  idempotent?: boolean | ((path: string) => boolean) | undefined;
  /** Also send a late call with the label `quorate.safe_to_race` to another instance, unless the policy sets `hedge`. Off by default. */
  hedge?: boolean | undefined;
}

/**
 * An interceptor for clients whose target is `quorate:///shop`; see `registerResolver`:
 *
 *     new Shop('quorate:///shop', credentials, { interceptors: [clientInterceptor(client, grpc)] });
 *
 * Calls inherit the current context, get a span for each attempt, and are retried as the policy says. A call
 * is not retried if it streams its requests, or after the server has sent its response headers.
 */
export function clientInterceptor(client: Client, grpc: Grpc, options?: GrpcOptions): Interceptor {
  const { idempotent = false, hedge, ...shared } = known(options, ['retries', 'labels', 'idempotent', 'hedge']);
  checkRetries(shared.retries);
  return (callOptions, nextCall) => {
    const { path, requestStream } = callOptions.method_definition;
    const traits = {
      idempotent: typeof idempotent === 'function' ? idempotent(path) : idempotent,
      repeatable: !requestStream,
      inherits: true,
      hedge: Boolean(hedge),
    };
    const attempts = (metadata: Metadata): Attempts => new Attempts(client, outgoing(path, metadata), shared, traits);
    return new grpc.InterceptingCall(new RetryingCall(grpc, callOptions, nextCall, attempts));
  };
}

/** A call that the application sees as one, over one or more calls on the channel. */
class RetryingCall implements Call {
  /** A call that waited for a connection continues in the context of another, so its own is restored. */
  readonly #scope = new AsyncResource('QuorateCall');
  readonly #grpc: Grpc;
  readonly #options: InterceptorOptions;
  readonly #nextCall: NextCall;
  readonly #attemptsOf: (metadata: Metadata) => Attempts;
  /** What a retry has to repeat: the one request message, its end, and a pending read. */
  readonly #replay: ((call: Call) => void)[] = [];
  /** The latest attempt, or the one that has won. */
  #call: Call;
  /** The attempts that are running: two while the call has a hedged copy. */
  readonly #running = new Set<Call>();
  #race: Race | undefined;
  /** The application has seen part of a response, or has cancelled. */
  #committed = false;

  constructor(grpc: Grpc, options: InterceptorOptions, nextCall: NextCall, attempts: (metadata: Metadata) => Attempts) {
    this.#grpc = grpc;
    this.#options = options;
    this.#nextCall = nextCall;
    this.#attemptsOf = attempts;
    this.#call = nextCall(options);
  }

  start(metadata: Metadata, listener: Listener = {}): void {
    const own = metadata.clone();
    this.#attempt(this.#attemptsOf(own), null, own, listener);
  }

  sendMessageWithContext(context: MessageContext, message: unknown): void {
    this.#record((call) => call.sendMessageWithContext({ flags: context.flags }, message));
    this.#each((call) =>
      call.sendMessageWithContext(call === this.#call ? context : { flags: context.flags }, message),
    );
  }

  sendMessage(message: unknown): void {
    this.sendMessageWithContext({}, message);
  }

  startRead(): void {
    this.#record((call) => call.startRead());
    this.#each((call) => call.startRead());
  }

  halfClose(): void {
    this.#record((call) => call.halfClose());
    this.#each((call) => call.halfClose());
  }

  cancelWithStatus(...status: Parameters<Call['cancelWithStatus']>): void {
    this.#committed = true;
    this.#each((call) => call.cancelWithStatus(...status));
  }

  getPeer(): string {
    return this.#call.getPeer();
  }

  getAuthContext(): ReturnType<Call['getAuthContext']> {
    return this.#call.getAuthContext();
  }

  /** `AsyncResource.bind` takes a tenth of a call's time. */
  #scoped<T>(listener: (event: T) => unknown): (event: T) => void {
    return (event) => void this.#scope.runInAsyncScope(listener, undefined, event);
  }

  #each(step: (call: Call) => void): void {
    if (this.#running.size === 0) step(this.#call);
    else for (const call of [...this.#running]) step(call);
  }

  #record(step: (call: Call) => void): void {
    if (!this.#committed && !this.#options.method_definition.requestStream) this.#replay.push(step);
  }

  #attempt(attempts: Attempts, pick: Pick | null, own: Metadata, listener: Listener, retried?: Runner): void {
    const call = this.#call;
    const again = (next: Pick, ended?: Runner): boolean => {
      if (this.#committed || !this.#restart()) return false;
      const restarted = this.#call;
      this.#attempt(attempts, next, own, listener, ended);
      for (const step of this.#replay) step(restarted);
      return true;
    };
    let timeouts: Timeouts | undefined;
    let empty = false;
    let hasLost = false;
    const runner = {
      lose: ({ message }: Error): void => {
        hasLost = true;
        this.#running.delete(call);
        call.cancelWithStatus(this.#grpc.status.CANCELLED, `quorate: ${message}`);
      },
    };
    /** Whether the application gets this attempt's response. */
    const decides = (verdict: native.Verdict | undefined): boolean => {
      if (hasLost || this.#race?.decides(runner, verdict) === false) return false;
      this.#race = undefined;
      this.#call = call;
      return true;
    };
    this.#running.add(call);
    this.#race?.enter(runner, retried);
    const channelCall = new ChannelCall(this.#grpc, attempts, pick, () => {
      timeouts = Timeouts.of(attempts, ({ message }) => {
        call.cancelWithStatus(this.#grpc.status.DEADLINE_EXCEEDED, `quorate: ${message}`);
      });
      if (pick !== null) return;
      this.#race = Race.of(
        attempts,
        this.#scoped((copy) => again(copy) || copy.release()),
      );
      this.#race?.enter(runner);
    });
    const metadata = own.clone();
    metadata.setOptions(Object.assign({ [CALL]: channelCall }, own.getOptions()));
    call.start(metadata, {
      onReceiveMetadata: this.#scoped((received) => {
        if (!decides(undefined)) return;
        this.#committed = true;
        timeouts?.responded();
        listener.onReceiveMetadata?.(received);
      }),
      onReceiveMessage: this.#scoped((message) => {
        // grpc-js gives a unary call that fails a null message before its status.
        if (message === null && !this.#committed) empty = true;
        else if (decides(undefined)) listener.onReceiveMessage?.(message);
      }),
      onReceiveStatus: this.#scoped((status) => {
        timeouts?.stop();
        this.#running.delete(call);
        // Releases the pick of a retry that ended before the channel routed it.
        channelCall.end(status);
        const { result } = channelCall;
        const retries = result !== undefined && !this.#committed && !hasLost;
        const next = retries ? attempts.retry(result.verdict, result.pick, timeouts?.tryExpired) : null;
        if (next !== null && again(next, runner)) return;
        next?.release();
        if (!decides(result?.verdict ?? { outcome: 'fail' })) return;
        if (empty) listener.onReceiveMessage?.(null);
        listener.onReceiveStatus?.(status);
      }),
    });
  }

  /** Creates the next call on the channel, unless that was closed meanwhile. */
  #restart(): boolean {
    try {
      this.#call = this.#nextCall(this.#options);
      return true;
    } catch {
      return false;
    }
  }
}
