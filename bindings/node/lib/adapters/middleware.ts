/** Provider middleware for `node:http`, `node:https`, `node:http2` and the frameworks on top of them. */

import type { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Client } from '../client.js';
import { REFUSED_HEADER } from './attempts.js';
import { Admitted, type Incoming, type MiddlewareOptions, NO_CERTIFICATE, provider, rejection } from './provider.js';
import type { Served } from './served.js';

export type { MiddlewareOptions } from './provider.js';

type RawRequest = IncomingMessage | Http2ServerRequest;
type RawResponse = ServerResponse | Http2ServerResponse;
type Reject = (status: number, headers: Record<string, string>, body: string) => void;

const NGHTTP2_INTERNAL_ERROR = 2;

/**
 * Admits each request by the policy of `service`, or responds with 403 or 429. The request counts against
 * concurrency limits until its response ends, also if its client has disconnected. `next` runs in the request's
 * context, so the adapters pass its baggage and trace on.
 *
 *     app.use(middleware(client, 'shop'));
 *
 *     const admit = middleware(client, 'shop');
 *     createServer((request, response) => admit(request, response, () => response.end()));
 */
export function middleware<Request extends RawRequest = IncomingMessage>(
  client: Client,
  service: string,
  options?: MiddlewareOptions<Request>,
): (request: Request, response: RawResponse, next: () => void) => void {
  const receive = receiver(client, service, options);
  return (request, response, next) => {
    receive(request, request, response, next, (status, headers, body) => {
      // Earlier middleware may have responded meanwhile.
      if (!response.headersSent) (response as ServerResponse).writeHead(status, headers).end(body);
    });
  };
}

/** @internal The middleware, for a framework that wraps requests and writes responses itself. */
export function receiver<Request>(
  client: Client,
  service: string,
  options: MiddlewareOptions<Request> | undefined,
): (request: Request, raw: RawRequest, response: RawResponse, next: () => void, reject: Reject) => void {
  const admit = provider(client, service, options);
  return (request, raw, response, next, reject) => {
    const { socket } = raw;
    const seen = incoming(raw, socket);
    const proceed = (admitted: Admitted): void => {
      const { admission, scope } = admitted;
      // Nobody is left to respond to, and the request would not count against a limit.
      if (socket.destroyed) return void admission?.release();
      if (admission !== null) releaseAtEnd(admitted, raw, response);
      if (seen.served) reportAtEnd(seen.served, socket, response);
      watchHead(admitted, seen.served, response);
      // The connection emits a body's events, outside the request's context. `scope.bind` takes microseconds.
      const { emit } = raw as EventEmitter;
      function emitInScope(this: unknown, ...event: [string]): boolean {
        return scope.runInAsyncScope(emit, this, ...event);
      }
      // V8 expects a function literal that is assigned to a property to live long, and would retain the request.
      raw.emit = emitInScope;
      scope.runInAsyncScope(next);
    };
    const result = admit(request, seen);
    if (result instanceof Admitted) return proceed(result);
    result.then(proceed, (error) => {
      const { status, headers, body } = rejection(error, 'http', seen.served);
      reject(status, headers, body);
    });
  };
}

/** Notes the status, and marks a response that passes a refusal on. Node.js calls `writeHead` for a handler that does not. */
function watchHead(admitted: Admitted, served: Served | undefined, response: RawResponse): void {
  const original = response.writeHead;
  function writeHead(...head: [status: number, ...rest: unknown[]]): unknown {
    const status = Number(head[0]);
    const last = head.length > 1 ? head.at(-1) : undefined;
    const mark = admitted.mark(status);
    if (mark !== null && !response.headersSent && !hasHeader(response, last, REFUSED_HEADER)) {
      const header = [REFUSED_HEADER, mark];
      // A list is read differently once any header is set.
      if (Array.isArray(last)) head[head.length - 1] = last.concat(Array.isArray(last[0]) ? [header] : header);
      else response.setHeader(REFUSED_HEADER, mark);
    }
    const result = Reflect.apply(original, response, head);
    const isError = status >= 400;
    const isMarked = mark !== null || (isError && hasHeader(response, last, REFUSED_HEADER));
    served?.respond(status, isError && hasHeader(response, last, 'retry-after'), isMarked);
    return result;
  }
  response.writeHead = writeHead as never;
}

/** Whether a header is set, or is among `headers`, the last argument of `writeHead`. */
function hasHeader(response: RawResponse, headers: unknown, name: string): boolean {
  const texts = Array.isArray(headers) ? headers.flat() : Object.keys(headers ?? {});
  return response.hasHeader(name) || texts.some((text) => String(text).toLowerCase() === name);
}

function reportAtEnd(served: Served, socket: Socket, response: RawResponse): void {
  response.on('close', () => served.end(!response.writableEnded && isBrokenOff(socket, response)));
}

/** Whether this side has ended an incomplete response, as a framework does after an error in a streamed body. */
function isBrokenOff(socket: Socket, response: RawResponse): boolean {
  if ('stream' in response) return response.stream.rstCode === NGHTTP2_INTERNAL_ERROR;
  // A caller that leaves ends or resets the connection. `destroy(error)` gives the socket the response's own error.
  return !socket.readableEnded && (!socket.errored || socket.errored === response.errored);
}

/** Express gives each request a hidden class of its own, so reading a property of one takes a microsecond. */
function incoming(request: RawRequest, socket: Socket): Incoming {
  const { headers, method } = request;
  // Express removes the mount path from `url`.
  const target = (request as { originalUrl?: string }).originalUrl ?? request.url;
  return {
    method,
    // Routers also accept a request target with a scheme and a host.
    path: target?.startsWith('/') ? target : target?.replace(/^[a-z][a-z\d+.-]*:\/\/[^/?#]*\/?/i, '/'),
    certificate: certificateOf(socket as TLSSocket),
    header(name) {
      const value = Object.hasOwn(headers, name) ? headers[name]?.toString() : undefined;
      return value?.includes(', ') ? rejoined(request, name, value) : value;
    },
    setHeader(name, value) {
      if (value === '') delete headers[name];
      else headers[name] = value;
    },
    served: undefined,
  };
}

/** Node.js joins the values of a repeated header with a comma and a space, and a policy with a comma alone. */
function rejoined({ rawHeaders }: RawRequest, name: string, value: string): string {
  const values = rawHeaders?.filter((_, at) => at % 2 === 1 && rawHeaders[at - 1]?.toLowerCase() === name);
  // Earlier middleware may have replaced the header.
  return values?.join(', ') === value ? values.join(',') : value;
}

/** The certificates of connections, because reading one is slow. */
const certificates = new WeakMap<TLSSocket, Uint8Array>();

function certificateOf(socket: TLSSocket): Uint8Array | undefined {
  // A server that asks for certificates but does not require them must not trust the header either.
  if (!socket.authorized) return socket.authorizationError ? NO_CERTIFICATE : undefined;
  if (!certificates.has(socket)) certificates.set(socket, socket.getPeerCertificate()?.raw ?? NO_CERTIFICATE);
  return certificates.get(socket);
}

/** For each connection, what ends its admitted requests. */
const inFlight = new WeakMap<Socket, Set<() => void>>();

/** A pipelined response that waits for its turn gets no event when the connection closes, so both are watched. */
function releaseAtEnd(admitted: Admitted, request: RawRequest, response: RawResponse): void {
  if (response.writableEnded) {
    admitted.admission?.release();
    return;
  }
  const { socket } = request;
  const pending = inFlight.get(socket) ?? new Set();
  if (!inFlight.has(socket)) {
    inFlight.set(socket, pending);
    socket.once('close', () => {
      for (const close of pending) close();
    });
  }
  let hasEnded = false;
  let release: (() => void) | undefined;
  // Now, because `response.end(await work())` looks the method up before it waits.
  whenEnded(response, () => {
    hasEnded = true;
    release?.();
  });
  const close = (): void => {
    if (!pending.delete(close)) return;
    // The end of the connection also ends a handler that streams the response or waits for the request's body.
    const isReading = request.readableFlowing !== null && !request.complete;
    if (hasEnded || response.headersSent || isReading) admitted.admission?.release();
    else release = admitted.abandon();
  };
  pending.add(close);
  response.once('close', close);
}

/** A response without a connection emits no event when the handler ends it. */
function whenEnded(response: RawResponse, ended: () => void): void {
  for (const name of ['end', 'destroy'] as const) {
    const method = response[name];
    const replacement = (...args: unknown[]): unknown => {
      ended();
      return Reflect.apply(method, response, args);
    };
    response[name] = replacement as never;
  }
}
