/** Follows one redirect as `fetch` does: https://fetch.spec.whatwg.org/#http-redirect-fetch. */

const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const BODY_HEADERS = ['content-encoding', 'content-language', 'content-length', 'content-location', 'content-type'];
const ORIGIN_HEADERS = ['authorization', 'cookie', 'host', 'proxy-authorization'];

/** Whether `fetch` would follow this response. */
export function isRedirect(response: Response): boolean {
  return REDIRECTS.has(response.status) && response.headers.has('location');
}

/** Continues a request, other than GET or HEAD, that was sent to `url`. `fetch` follows further redirects. */
export async function follow(
  fetch: typeof globalThis.fetch,
  url: URL,
  init: RequestInit,
  redirect: Response,
): Promise<Response> {
  redirect.body?.cancel().catch(() => {});
  // Header values are Latin-1 strings, but a location's bytes are UTF-8.
  const location = new URL(Buffer.from(redirect.headers.get('location') ?? '', 'latin1').toString(), url);
  if (location.protocol !== 'http:' && location.protocol !== 'https:') {
    throw new TypeError('fetch failed', { cause: new Error(`cannot follow a redirect to a ${location.protocol} URL`) });
  }
  const headers = new Headers(init.headers);
  const next: RequestInit = { ...init, headers };
  if (redirect.status === 303 || (redirect.status < 303 && init.method?.toUpperCase() === 'POST')) {
    next.method = 'GET';
    next.body = null;
    for (const name of BODY_HEADERS) headers.delete(name);
  }
  if (location.origin !== url.origin) for (const name of ORIGIN_HEADERS) headers.delete(name);
  return Object.defineProperty(await fetch(location, next), 'redirected', { value: true });
}
