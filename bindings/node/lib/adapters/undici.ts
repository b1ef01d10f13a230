/** undici with service names for hosts. */

import { setImmediate } from 'node:timers';
import type { Dispatcher } from 'undici';
import type { Client } from '../client.js';
import { InvalidArgumentError } from '../errors.js';
import { native } from '../native.js';
import { known } from '../options.js';
import { outcomeOfAbort } from '../pick.js';
import type { Pick } from '../pick.js';
import type { Attempt } from './attempts.js';
import { followed, hasBroken, isStream, tagOf, unwrap, viewOf } from './body.js';
import { decode, headOf } from './classify.js';
import type { Head } from './classify.js';
import { headerIn } from './headers.js';
import { authority, endWithError, endWithStatus, HTTP_OPTIONS, outcomeOfError, Rules } from './http.js';
import type { Ending, HttpAttempts, HttpOptions, Origin, Verdict } from './http.js';
import { memoized } from './memo.js';
import { Race } from './race.js';
import { Timeouts } from './timeouts.js';

export type { OutgoingRequest } from './attempts.js';
export type { InspectedResponse } from './classify.js';
export type { HttpOptions } from './http.js';

/** The interceptor's options. */
export interface InterceptorOptions extends HttpOptions {
  /** The name that TLS asks for and verifies, given the service's name. A request's own `servername` goes first. */
  servername?: ((service: string) => string) | undefined;
}

type Entry = [string, string | string[] | undefined];
type RequestHeaders = string[] | Record<string, Entry[1]>;
type Dispatch = Dispatcher['dispatch'];
type Controller = Dispatcher.DispatchController;
/** With the events that only one of undici 7 and 8 declares. */
type Handler = Dispatcher.DispatchHandler & { onRequestSent?(): void };
type Headers = Parameters<NonNullable<Dispatcher.DispatchHandler['onResponseStart']>>[2];

/** A URL's getters would cut each part out again. */
const parsed = memoized((text: string): Origin => {
  const { origin, protocol, host, hostname, port } = new URL(text);
  return { origin, protocol, host, hostname, port };
});
const instanceAt = (protocol: string) => memoized((address: string) => parsed(`${protocol}//${authority(address)}`));
const [httpAt, httpsAt] = [instanceAt('http:'), instanceAt('https:')];

/**
 * An interceptor: `new Agent().compose(interceptor(client))`. It sends requests for `http://shop` to
 * instances of the service `shop`, and reports how they went when their answers have been read.
 * Idempotent requests that fail go to another instance, as often as `retries` says and the service's
 * retry budget allows; so does any request that could not even connect. A body that is a stream is
 * sent once, and the caller's timeout ends the request. The service's policy routes the request, and
 * its timeouts and retries take precedence.
 *
 * An origin with a port, or whose host is `localhost`, an IP address or has a dot, is left as it is.
 * The `Host` header stays the service's, and so does the name in the certificate, unless `servername` is set.
 */
export function interceptor(client: Client, options?: InterceptorOptions): Dispatcher.DispatcherComposeInterceptor {
  const { servername: nameOf, ...shared } = known(options, [...HTTP_OPTIONS, 'servername']);
  if (nameOf !== undefined && typeof nameOf !== 'function') {
    throw new InvalidArgumentError("servername must be a function of the service's name");
  }
  const rules = new Rules(client, shared);
  return (dispatch) => (request, handler) => {
    const origin = request.origin === undefined ? null : parsed(String(request.origin));
    if (!origin || !rules.namesService(origin) || request.method === 'CONNECT') return dispatch(request, handler);
    // undici 6 has `compose`, but another interface for handlers.
    if (!handler.onRequestStart && 'onConnect' in handler) {
      throw new InvalidArgumentError('quorate/undici requires undici 7 or newer; upgrade it, or use quorate/fetch');
    }
    const headers = entriesOf(request.headers);
    const header = (name: string): string | undefined => headerIn(headers, name, ',') || undefined;
    const outgoing = { method: request.method.toUpperCase(), path: request.path, header };
    // A certificate is the service's, not the instance's.
    const servername = (request as { servername?: string }).servername || (nameOf?.(origin.hostname) ?? origin.hostname);
    const start = (body: Call['request']['body']): Promise<void> | undefined => {
      const attempts = rules.attempts(origin, outgoing, isRepeatable(body));
      const own = { ...request };
      if (body) own.body = followed(body);
      return begin({ dispatch, request: own, headers, handler, origin, servername, attempts, race: undefined, announced: undefined });
    };
    // `fetch` always adds this header.
    const isFetch = tagOf(request.body) === 'AsyncGenerator' && header('accept-language') !== undefined;
    const starting = isFetch ? unwrap(request.body as never, Number(header('content-length'))).then(start as never) : start(request.body);
    starting?.catch((error) => fail(handler, error));
    return true;
  };
}

/** One request, on its way from instance to instance. */
interface Call {
  dispatch: Dispatch;
  request: Dispatcher.DispatchOptions;
  headers: Entry[];
  handler: Handler;
  origin: Origin;
  servername: string;
  attempts: HttpAttempts;
  /** Set if the request may be hedged, until one attempt has the handler to itself. */
  race: Race | undefined;
  /** The attempt whose controller the handler has. */
  announced: Exchange | undefined;
}

/** Returns a promise only to wait or to fail, because one for each request is costly. */
function begin(call: Call, hasMethod = !call.attempts.classifier.jsonRpc): Promise<void> | undefined {
  const { attempts, request } = call;
  if (!hasMethod) return attempts.readMethod(request.body).then(() => begin(call, true));
  const send = (pick: Pick): undefined => {
    call.race = Race.of(attempts, (copy) => new Exchange(call, copy).send());
    new Exchange(call, pick).send();
  };
  try {
    const pick = attempts.first();
    if (pick !== null) return send(pick);
  } catch (error) {
    return Promise.reject(error);
  }
  const { signal } = request as { signal?: unknown };
  return attempts.find(signal instanceof AbortSignal ? signal : undefined).then(send);
}

/** There is no controller before there is a connection. */
function fail(handler: Handler, error: Error, controller?: Controller | null): void {
  const nobody = { aborted: true, paused: false, reason: error, abort() {}, pause() {}, resume() {} };
  handler.onResponseError?.(controller ?? nobody, error);
}

/** Turns an exception of the caller's handler into its abort, which would otherwise look like a broken connection. */
function passOn(controller: Controller, notify: () => void): void {
  try {
    notify();
  } catch (error) {
    controller.abort(error as Error);
  }
}

/** The part of a response that has arrived before its verdict. */
interface Held {
  start: [controller: Controller, status: number, headers: Headers, message: string | undefined];
  head: Head;
  chunks: Buffer[];
  size: number;
}

/** One attempt of a request. */
class Exchange implements Dispatcher.DispatchHandler {
  readonly #call: Call;
  readonly #pick: Pick;
  readonly #attempt: Attempt;
  readonly #timeouts: Timeouts | undefined;
  readonly #headers: RequestHeaders;
  /** The caller had given up before the attempt began. */
  readonly #isUnsent: boolean;
  /** Set once the request has reached this instance. An inner interceptor may then redirect it. */
  #controller: Controller | undefined;
  #context: unknown;
  #held: Held | undefined;
  #response: { status: number; judged: Verdict } | undefined;
  /** Why the attempt was abandoned. Its later events do not reach the caller. */
  #abandoned: Error | undefined;

  constructor(call: Call, pick: Pick, retried?: Exchange) {
    call.race?.enter(this, retried);
    this.#call = call;
    this.#pick = pick;
    this.#isUnsent = this.#callerGaveUp();
    this.#attempt = call.attempts.send(pick);
    this.#headers = headersOf(call, this.#attempt.headers);
    this.#timeouts = Timeouts.of(call.attempts, (error) => {
      this.#abandon(error);
      this.#failed('timeout', error);
    });
  }

  lose(reason: Error): void {
    this.#timeouts?.stop();
    endWithError(this.#attempt, 'cancelled', reason);
    this.#abandon(reason);
  }

  send(): void {
    if (this.#abandoned) return;
    const { dispatch, request, origin, servername } = this.#call;
    try {
      const instance = (origin.protocol === 'https:' ? httpsAt : httpAt)(this.#pick.address).origin;
      // V8 is slow to add a property to the result of a spread.
      const sent = Object.assign({ headers: undefined, servername }, request);
      sent.origin = instance;
      sent.headers = this.#headers as never;
      sent.servername = servername;
      this.#attempt.run(() => dispatch(sent, this));
    } catch (error) {
      this.#failed('excused', error as Error);
    }
  }

  onRequestStart(controller: Controller, context: unknown): void {
    this.#controller = controller;
    this.#context = context;
    // An inner redirect interceptor, which adds `history`, sends the same object to wherever it is redirected.
    // This request already has its copy.
    if ((context as { history?: unknown } | null | undefined)?.history) overwrite(this.#headers, headersOf(this.#call, {}));
    if (this.#abandoned) controller.abort(this.#abandoned);
    else this.#announce();
  }

  onRequestUpgrade(...upgrade: Parameters<NonNullable<Dispatcher.DispatchHandler['onRequestUpgrade']>>): void {
    if (this.#abandoned) {
      upgrade[3].destroy();
      return;
    }
    this.#end(upgrade[1], { outcome: 'ok' });
    this.#decides(undefined);
    this.#call.handler.onRequestUpgrade?.(...upgrade);
  }

  onBodySent(...sent: Parameters<NonNullable<Handler['onBodySent']>>): void {
    if (!this.#abandoned) this.#call.handler.onBodySent?.(...sent);
  }

  onRequestSent(): void {
    if (!this.#abandoned) this.#call.handler.onRequestSent?.();
  }

  onResponseStarted(): void {
    if (!this.#abandoned) this.#call.handler.onResponseStarted?.();
  }

  onResponseStart(controller: Controller, status: number, headers: Headers, message?: string): void {
    if (this.#abandoned) return;
    if (status < 200) {
      this.#call.handler.onResponseStart?.(controller, status, headers, message);
      return;
    }
    this.#attempt.responded();
    this.#timeouts?.responded();
    const head = headOf(status, headers);
    this.#held = { start: [controller, status, headers, message], head, chunks: [], size: 0 };
    if (!this.#call.attempts.classifier.needsBody(head)) this.#judge(this.#held, undefined);
  }

  onResponseData(controller: Controller, chunk: Buffer): void {
    if (this.#abandoned) return;
    if (this.#held === undefined) {
      passOn(controller, () => this.#call.handler.onResponseData?.(controller, chunk));
      return;
    }
    this.#held.chunks.push(chunk);
    this.#held.size += chunk.length;
    if (this.#held.size > native.MAX_INSPECTED_BYTES) this.#judge(this.#held, undefined);
  }

  onResponseEnd(controller: Controller, trailers: Headers): void {
    if (this.#held && !this.#abandoned) {
      this.#judge(this.#held, decode(this.#held.head, Buffer.concat(this.#held.chunks)));
      // undici ignores the abort of a request that has ended.
      if (controller?.aborted) this.onResponseError(controller, controller.reason as Error);
    }
    if (this.#abandoned) return;
    if (this.#response !== undefined) this.#end(this.#response.status, this.#response.judged);
    this.#call.handler.onResponseEnd?.(controller, trailers);
  }

  onResponseError(controller: Controller | null, error: Error): void {
    if (this.#abandoned) return;
    this.#abandoned = error;
    const reached = this.#controller !== undefined;
    const isExcused = this.#isUnsent || (reached && hasBroken(this.#call.request.body, error));
    const ending = controller?.aborted ? outcomeOfAbort(error) : outcomeOfError(error, reached);
    this.#failed(isExcused ? 'excused' : ending, error, controller);
  }

  /** Retries the request, or passes the response on. */
  #judge(held: Held, body: Buffer | undefined): void {
    const { attempts } = this.#call;
    const { status } = held.head;
    this.#held = undefined;
    let judged: Verdict;
    try {
      judged = attempts.judge(this.#attempt, held.head, body);
    } catch (error) {
      this.#abandon(error as Error);
      this.#failed('excused', error as Error);
      return;
    }
    const next = attempts.retry(judged, this.#pick);
    if (next === null && this.#decides(judged)) {
      this.#response = { status, judged };
      passOn(held.start[0], () => this.#release(held));
      return;
    }
    this.#end(status, judged);
    // Its connection is given up: an instance in trouble may take long to say more.
    this.#abandon(new Error('retrying the request on another instance'));
    const retry = next && new Exchange(this.#call, next, this);
    if (retry) queueMicrotask(() => retry.send());
  }

  /** Gives the handler this attempt's controller, through which the caller aborts the request. */
  #announce(): void {
    if (this.#controller === undefined) return;
    this.#call.announced = this;
    this.#call.handler.onRequestStart?.(this.#controller, this.#context);
  }

  /** Whether the caller gets this attempt's result. The attempt that goes on gets the handler back from the other. */
  #decides(verdict: Verdict | undefined): boolean {
    const call = this.#call;
    if (call.race === undefined) return true;
    const hasWon = call.race.decides(this, verdict);
    const [remaining] = hasWon ? [this] : (call.race.runners as ReadonlySet<Exchange>);
    if (hasWon) call.race = undefined;
    if (remaining && remaining !== call.announced && !remaining.#abandoned) remaining.#announce();
    return hasWon;
  }

  #release({ start, chunks, size }: Held): void {
    const [controller] = start;
    this.#call.handler.onResponseStart?.(...start);
    if (size > 0 && !controller.aborted) this.#call.handler.onResponseData?.(controller, Buffer.concat(chunks));
  }

  #abandon(reason: Error): void {
    this.#abandoned = reason;
    this.#controller?.abort(reason);
  }

  #end(status: number, judged: Verdict): void {
    this.#timeouts?.stop();
    endWithStatus(this.#attempt, status, judged);
  }

  #failed(ending: Ending, error: Error, controller: Controller | null | undefined = this.#controller): void {
    this.#timeouts?.stop();
    // A caller that leaves after the head does not change what the head said.
    if (ending === 'cancelled' && this.#response) this.#end(this.#response.status, this.#response.judged);
    const verdict = endWithError(this.#attempt, ending, error, this.#response?.status);
    // After its head an answer has been passed on, and cannot be asked for again.
    const retries = this.#response === undefined && !this.#callerGaveUp();
    const next = retries ? this.#call.attempts.retry(verdict, this.#pick, this.#timeouts?.tryExpired) : null;
    if (next !== null) {
      new Exchange(this.#call, next, this).send();
      return;
    }
    // The policy's timeouts also abort through the controller.
    const isCallers = this.#callerGaveUp() || (controller?.aborted && !this.#timeouts?.expired);
    if (!this.#decides(isCallers ? undefined : verdict)) return;
    if (this.#held && !controller?.aborted) {
      // As without inspection, the caller gets the head, and meets the error when it reads the body.
      try {
        this.#release(this.#held);
      } catch {
        // The handler gets the earlier error instead of its own.
      }
      setImmediate(() => fail(this.#call.handler, error, controller));
    } else {
      fail(this.#call.handler, error, controller);
    }
  }

  /** Before a connection, undici does not pass the caller's abort on. */
  #callerGaveUp(): boolean {
    return (this.#call.request as { signal?: { aborted?: boolean } }).signal?.aborted === true;
  }
}

/** The request's headers with these changes, and with the service as the host unless it has its own. */
function headersOf({ request, headers, origin, attempts }: Call, changes: Attempt['headers']): RequestHeaders {
  const object: Record<string, Entry[1]> = {};
  const list: Entry[1][] = [];
  let isList = Array.isArray(request.headers);
  const add = (name: string, value: Entry[1]): void => {
    isList ||= Object.hasOwn(object, name);
    object[name] = value;
    list.push(name, value);
  };
  const lacksHost = attempts.request.header('host') === undefined;
  for (const [name, value] of headers) {
    const lower = String(name).toLowerCase();
    if (!Object.hasOwn(changes, lower) && !(lacksHost && lower === 'host')) add(name, value);
  }
  if (lacksHost && !changes.host) add('host', origin.host);
  for (const name in changes) if (changes[name]) add(name, changes[name]);
  return isList ? (list as string[]) : object;
}

/** Gives `target` the content of `source`, which has the same form. */
function overwrite(target: RequestHeaders, source: RequestHeaders): void {
  if (Array.isArray(target)) target.length = 0;
  else for (const name of Object.keys(target)) delete target[name];
  Object.assign(target, source);
}

function isRepeatable(body: unknown): boolean {
  // undici also takes iterables, and only these are known to yield the same again.
  const isKnown = !body || typeof body === 'string' || Array.isArray(body) || viewOf(body) !== undefined || tagOf(body) === 'FormData';
  return isKnown || !(isStream(body) || Symbol.iterator in Object(body));
}

/** undici takes headers as a flat array, an iterable of pairs, or an object. */
function entriesOf(headers: Dispatcher.DispatchOptions['headers']): Entry[] {
  if (headers === null || headers === undefined) return [];
  if (Array.isArray(headers)) {
    const flat = headers as string[];
    return flat.flatMap((name, at): Entry[] => (at % 2 === 0 ? [[name, flat[at + 1]]] : []));
  }
  return Symbol.iterator in headers ? Array.from(headers as Iterable<Entry>) : Object.entries(headers);
}
