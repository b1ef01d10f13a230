/** `fetch` with service names for hosts. */

import { finished } from 'node:stream';
import type { Client } from '../client.js';
import { outcomeOf, outcomeOfAbort } from '../pick.js';
import type { Pick } from '../pick.js';
import { known } from '../options.js';
import { hostAndPort } from './attempts.js';
import type { Attempts } from './attempts.js';
import { withHeaders } from './headers.js';
import { endWithError, endWithStatus, Rules, verdict } from './http.js';
import type { HttpOptions } from './http.js';
import { follow, isStream } from './redirect.js';
import { Timeouts } from './timeouts.js';

export type { OutgoingRequest } from './attempts.js';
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
  const { fetch = globalThis.fetch, ...http } = known(options, ['fetch', 'retries', 'labels', 'isService']);
  const rules = new Rules(client, http);
  return async (input, init) => {
    const request = input instanceof Request ? input : undefined;
    const url = parse(request?.url ?? String(input));
    if (!url || !rules.namesService(url)) return fetch(input, init);

    const method = (init?.method ?? request?.method ?? 'GET').toUpperCase();
    const headers = new Headers(init?.headers ?? request?.headers);
    const header = (name: string): string | undefined => headers.get(name) ?? undefined;
    const repeatable = !isStream(init?.body ?? request?.body);
    const attempts = rules.attempts(url, { method, path: url.pathname + url.search, header }, repeatable);
    const signal = init?.signal ?? request?.signal;
    const redirects = (init?.redirect ?? request?.redirect ?? 'follow') === 'follow';
    // Only `fetch` can check `integrity` after a redirect, and it would take the added headers along.
    const leftToFetch = redirects && Boolean(init?.integrity);
    // `fetch` fails alike whether the instance or the target of its redirect is unreachable, and only
    // the former allows such a request to be repeated. So its redirects are not part of the attempt.
    const followsLater = redirects && !leftToFetch && !attempts.idempotent && repeatable;
    let pick = attempts.first();
    while (pick === null) {
      await attempts.find(signal ?? undefined);
      pick = attempts.first();
    }
    for (;;) {
      const attempt = attempts.send(pick);
      const [target, sent] = directed(url, pick, request, init);
      const timeouts = limit(attempts, sent, signal);
      const added = leftToFetch ? {} : attempt.headers;
      const adds = Object.keys(added).length > 0;
      const followsNow = redirects && adds && !followsLater;
      const first = { ...sent };
      if (adds) first.headers = withHeaders(sent.headers, added);
      if (followsNow || followsLater) first.redirect = 'manual';
      let response: Response;
      try {
        response = await attempt.run(() => fetch(target, first));
        if (followsNow) response = await follow(fetch, target, sent, added, response);
      } catch (error) {
        timeouts.stop();
        const failure = timeouts.expired ? 'timeout' : outcomeOf(error);
        const outcome = signal?.aborted ? outcomeOfAbort(signal.reason) : failure;
        endWithError(attempt, outcome, error);
        // Whoever gave up has no use for another answer.
        pick = signal?.aborted ? null : attempts.retry({ outcome }, pick, timeouts.tryExpired);
        if (pick === null) throw error;
        continue;
      }
      timeouts.responded();
      const received = response.headers;
      const judged = verdict(response.status, (name) => received.get(name));
      attempts.note(judged);
      endWithStatus(attempt, response.status, judged);
      pick = attempts.retry(judged, pick);
      if (pick === null) {
        if (followsLater) response = await follow(fetch, target, sent, added, response);
        if (timeouts.running && response.body) finished(response.body as never, () => timeouts.stop());
        else timeouts.stop();
        return response;
      }
      timeouts.stop();
      // Its connection is given up: an instance in trouble may take long to say more.
      response.body?.cancel().catch(() => {});
    }
  };
}

/** Keeps the caller's signal alive: `AbortSignal.any` lets a timeout signal be collected before it fires. */
const sources = new WeakMap<AbortSignal, AbortSignal>();

/** Starts the policy's timeouts, which abort the request as the caller's own signal does. */
function limit(attempts: Attempts, sent: RequestInit, signal: AbortSignal | null | undefined): Timeouts {
  const controller = new AbortController();
  const timeouts = new Timeouts(attempts, (error) => controller.abort(error));
  if (timeouts.running) {
    sent.signal = signal ? AbortSignal.any([signal, controller.signal]) : controller.signal;
    if (signal) sources.set(sent.signal, signal);
  }
  return timeouts;
}

/** `null` is for what `fetch` itself has to refuse. */
function parse(url: string): URL | null {
  try {
    return new URL(url);
  } catch {
    return null;
  }
}

/** The arguments that send a request to an instance. */
function directed(
  url: URL,
  pick: Pick,
  request: Request | undefined,
  init: RequestInit | undefined,
): [URL, RequestInit] {
  const target = new URL(url);
  const { host, port } = hostAndPort(pick.address);
  target.hostname = host.includes(':') ? `[${host}]` : host;
  target.port = String(port);
  return [target, request === undefined ? { ...init } : { ...only(request), ...init }];
}

/** What a request says beside its URL. */
function only(request: Request): RequestInit {
  const { method, headers, body, redirect, signal, keepalive, referrer, referrerPolicy } = request;
  const said = { method, headers, redirect, signal, keepalive, referrer, referrerPolicy };
  return body === null ? said : { ...said, body, duplex: 'half' };
}
