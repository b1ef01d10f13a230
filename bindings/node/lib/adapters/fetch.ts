/** `fetch` with service names for hosts. */

import { isIP } from 'node:net';
import type { Client } from '../client.js';
import { native } from '../native.js';
import type { Pick } from '../pick.js';
import { known } from '../options.js';
import { hostAndPort } from './attempts.js';
import type { Attempt } from './attempts.js';
import { followed, hasBroken, isStream } from './body.js';
import { either } from './either.js';
import { discard, exchange } from './exchange.js';
import type { Transfer } from './exchange.js';
import { withHeaders } from './headers.js';
import { directed, HTTP_OPTIONS, outcomeOfError, parseUrl, Rules } from './http.js';
import type { HttpAttempts, HttpOptions } from './http.js';
import { isRequest, merge, preserve, takeBody } from './init.js';
import { follow, isRedirect } from './redirect.js';

export type { OutgoingRequest } from './attempts.js';
export type { InspectedResponse } from './classify.js';
export type { HttpOptions } from './http.js';

/** How to fetch. */
export interface FetchOptions extends HttpOptions {
  /** What sends the requests; the global `fetch` by default. */
  fetch?: typeof globalThis.fetch | undefined;
}

/**
 * A `fetch` that sends `http://shop/items` to an instance of the service `shop`, and reports how it
 * went when the head of the answer is there. Idempotent requests that fail go to another instance, as
 * often as `retries` says and the service's retry budget allows; so does any request that could not
 * even connect. A body that is a stream is sent once, and the caller's timeout ends the
 * request. The service's policy routes the request, and its timeouts and retries take precedence.
 *
 * A URL with a port, or whose host is `localhost`, an IP address or has a dot, goes where it says.
 * Redirects are followed by their URL, and the added headers stay with the instance. `fetch` allows no
 * other `Host` header, nor another name in a certificate, than those of the instance's address: where
 * the service's are wanted use the interceptor for undici.
 */
export function createFetch(client: Client, options?: FetchOptions): typeof globalThis.fetch {
  const { fetch = globalThis.fetch, ...http } = known(options, ['fetch', ...HTTP_OPTIONS]);
  const rules = new Rules(client, http);
  return async (input, init) => {
    const request = isRequest(input) ? input : undefined;
    const url = parseUrl(request?.url ?? String(input));
    if (!url || !rules.namesService(url)) return fetch(input, init);

    const merged = merge(request, init);
    const takesBody = request?.body && request.body === merged.body;
    // `fetch` rejects this without sending anything.
    if (takesBody && request.bodyUsed) return fetch(input, init);
    const preserved = preserve(merged);
    const headers = merged.headers == null ? undefined : new Headers(merged.headers);
    const taken = takesBody ? { body: await takeBody(request) } : {};
    const call = { fetch, url, init: () => Object.assign(preserved(), taken) };

    const { method, signal } = merged;
    const body = taken.body ?? merged.body;
    const header = (name: string): string | undefined => headers?.get(name) ?? undefined;
    const outgoing = { method: (method ?? 'GET').toUpperCase(), path: url.pathname + url.search, header };
    const attempts = rules.attempts(url, outgoing, !isStream(body));
    if (attempts.classifier.jsonRpc) await attempts.readMethod(body);
    const first = attempts.first() ?? (await attempts.find(signal ?? undefined));
    return await exchange(attempts, first, signal, (pick, added) => transfer(call, attempts, pick, added));
  };
}

/** One request to a service. */
interface Call {
  fetch: typeof globalThis.fetch;
  url: URL;
  init(): RequestInit;
}

function transfer(call: Call, attempts: HttpAttempts, pick: Pick, headers: Attempt['headers']): Transfer<Response> {
  const { fetch } = call;
  const init = call.init();
  init.body &&= followed(init.body);
  const target = new URL(directed(call.url, pick));
  const redirects = (init.redirect ?? 'follow') === 'follow';
  // Only `fetch` can check `integrity` after a redirect, and it would take the added headers along.
  const leftToFetch = redirects && Boolean(init.integrity);
  const added = leftToFetch ? {} : headers;
  const adds = Object.keys(added).length > 0;
  // `fetch` fails alike whether the instance or the target of its redirect is unreachable, and only
  // the former allows such a request to be repeated.
  const runsOnce = !attempts.traits.idempotent && !isStream(init.body);
  const follows = redirects && !leftToFetch && (adds || runsOnce);
  // Its redirects are not part of the attempt, unless the last response is to be inspected.
  const followsLater = follows && runsOnce && !attempts.classifier.inspects;
  const limits: RequestInit = {};
  const followFrom = async (response: Response) =>
    keeping(limits, await follow(fetch, target, { ...call.init(), ...limits }, added, response));
  let reached = false;
  return {
    async send(expiry) {
      if (expiry) limits.signal = init.signal ? either(init.signal, expiry) : expiry;
      const first = Object.assign({}, init, limits);
      if (adds) first.headers = withHeaders(init.headers, added);
      if (follows) first.redirect = 'manual';
      const response = await fetch(target, first);
      reached = true;
      const last = follows && !followsLater && isRedirect(response) ? await followFrom(response) : response;
      return keeping(limits, attempts.classifier.inspects && attempts.classifier.needsBody(this.head(last)) ? fork(last) : last);
    },
    outcome(error) {
      const { name, message, cause } = Object(error);
      // `fetch` has rejected its arguments.
      if (name === 'TypeError' && cause === undefined && message !== 'fetch failed') return 'excused';
      if (hasBroken(init.body, error)) return 'excused';
      return outcomeOfError(error, runsOnce && (reached || (leftToFetch && !isAt(pick, cause))));
    },
    head: ({ status, headers }) => ({ status, header: (name) => headers.get(name) ?? undefined, names: () => headers.keys() }),
    peek,
    stream: (response) => response.body,
    finish: followsLater ? followFrom : undefined,
  };
}

/** Whether the error of a connection names this instance. */
function isAt(pick: Pick, error: { address?: string; port?: number } | undefined): boolean {
  const { host, port } = hostAndPort(pick.address);
  return error?.port === port && (!isIP(host) || error.address === host);
}

/** The signal of each body that may still arrive; see `either`. */
const signals = new WeakMap<object, AbortSignal>();

function keeping({ signal }: RequestInit, response: Response): Response {
  if (signal && response.body) signals.set(response.body, signal);
  return response;
}

/** The response that `peek` reads, by the clone that the caller gets. */
const originals = new WeakMap<Response, Response>();

/** The caller gets the clone: with the original unread and its clone cancelled, an abort is an unhandled rejection. */
function fork(response: Response): Response {
  // A node-fetch response stalls unless both copies are read.
  if (typeof response.body?.getReader !== 'function') return response;
  const clone = response.clone();
  originals.set(clone, response);
  return clone;
}

async function peek(response: Response): Promise<Buffer | undefined> {
  const reader = originals.get(response)?.body?.getReader();
  if (reader === undefined) return response.body ? undefined : Buffer.alloc(0);
  const chunks: Uint8Array[] = [];
  for (let size = 0; size <= native.MAX_INSPECTED_BYTES; ) {
    const { done, value } = await reader.read();
    if (done) return Buffer.concat(chunks);
    chunks.push(value);
    size += value.byteLength;
  }
  discard(reader);
  return undefined;
}
