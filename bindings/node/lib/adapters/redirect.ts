/** Follows redirects as `fetch` does: https://fetch.spec.whatwg.org/#http-redirect-fetch. */

import type { Attempt } from './attempts.js';
import { isStream } from './body.js';
import { discard } from './exchange.js';
import { withHeaders } from './headers.js';

const MAX_REDIRECTS = 20;
const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const BODY_HEADERS = ['content-encoding', 'content-language', 'content-length', 'content-location', 'content-type'];
const ORIGIN_HEADERS = ['authorization', 'cookie', 'host', 'proxy-authorization'];

export function isRedirect(response: Response): boolean {
  return REDIRECTS.has(response.status) && response.headers.has('location');
}

/**
 * The final response of a request to `url` whose first response is `response`. The `added` headers are sent
 * only within the origin of `url`; `fetch` follows the redirects beyond it.
 */
export async function follow(
  fetch: typeof globalThis.fetch,
  url: URL,
  init: RequestInit,
  added: Attempt['headers'],
  response: Response,
): Promise<Response> {
  const next = { ...init };
  const remove = (names: string[]): void => {
    next.headers = withHeaders(next.headers, Object.fromEntries(names.map((name) => [name, ''])));
  };
  let location = url;
  for (let count = 0; isRedirect(response); count++) {
    const { status, headers, body } = response;
    discard(body);
    try {
      // Header values are Latin-1 strings, but a location's bytes are UTF-8.
      location = new URL(Buffer.from(headers.get('location') ?? '', 'latin1').toString(), location);
    } catch (cause) {
      throw new TypeError('fetch failed', { cause });
    }
    if (location.username || location.password) throw failure('cannot follow a redirect to a URL with credentials');
    if (!['http:', 'https:'].includes(location.protocol))
      throw failure(`cannot follow a redirect to a ${location.protocol} URL`);
    if (count === MAX_REDIRECTS) throw failure('redirect count exceeded');
    if (status !== 303 && isStream(next.body)) throw failure('cannot follow a redirect with a body that is a stream');
    const method = next.method?.toUpperCase() ?? 'GET';
    if (status === 303 ? method !== 'GET' && method !== 'HEAD' : status < 303 && method === 'POST') {
      next.method = 'GET';
      next.body = null;
      remove(BODY_HEADERS);
    }
    if (location.origin !== url.origin) {
      remove(ORIGIN_HEADERS);
      return redirected(await fetch(location, next), 'cors');
    }
    response = redirected(
      await fetch(location, { ...next, headers: withHeaders(next.headers, added), redirect: 'manual' }),
    );
  }
  return response;
}

function redirected(response: Response, type = response.type): Response {
  const { clone } = response;
  return Object.defineProperties(response, {
    redirected: { value: true, configurable: true },
    type: { value: type, configurable: true },
    clone: { value: () => redirected(clone.call(response), type), configurable: true, writable: true },
  });
}

function failure(reason: string): TypeError {
  return new TypeError('fetch failed', { cause: new Error(reason) });
}
