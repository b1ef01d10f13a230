/** Turns the arguments of `fetch` into options that can be sent to another URL, and more than once. */

import { isDeepStrictEqual } from 'node:util';
import { tagOf, viewOf } from './body.js';
import { copyHeaders } from './headers.js';

const FIELDS = [
  ...['method', 'headers', 'body', 'duplex', 'signal', 'redirect', 'keepalive'],
  ...['mode', 'credentials', 'cache', 'integrity', 'referrer', 'referrerPolicy'],
];

/** A `Request` stops following its caller's signal once it is collected. */
const owners = new WeakMap<AbortSignal, Request>();

/** The global `Request`, or that of the package undici. */
export function isRequest(input: unknown): input is Request {
  return input instanceof Request || (tagOf(input) === 'Request' && 'duplex' in (input as object));
}

/** The fields that are set. `fetch` also reads inherited ones, which a spread would lose. */
function fieldsOf(source: object | null | undefined): RequestInit {
  const fields: Record<string, unknown> = {};
  for (const name of source ? FIELDS : []) {
    const value = Object(source)[name];
    if (value !== undefined) fields[name] = value;
  }
  return fields;
}

/** The options of `fetch(request, init)`: https://fetch.spec.whatwg.org/#dom-request. */
export function merge(request: Request | undefined, init: RequestInit | undefined): RequestInit {
  const own = fieldsOf(init);
  // An iterator can be read only once.
  if (typeof Object(own.headers).next === 'function') own.headers = copyHeaders(own.headers);
  if (request === undefined) return { ...init, ...own };
  owners.set(request.signal, request);
  const { referrer, referrerPolicy, ...inherited } = fieldsOf(request);
  const referral = Object.keys(own).length === 0 && { referrer, referrerPolicy };
  return { ...init, ...inherited, ...referral, ...own, body: own.body ?? request.body };
}

/** Takes the body out of a request: a `Blob`, unless the request was made from a stream. */
export async function takeBody(request: Request): Promise<RequestInit['body']> {
  if (!('duplex' in Object(request))) return request.body;
  let copy: Request;
  try {
    // The standard's only test for a body that was given as a stream: this mode rejects it, and leaves it unread.
    const probe = { method: 'POST', mode: 'no-cors', cache: 'default', signal: null } as const;
    copy = new ((request instanceof Request ? Request : Object(request).constructor) as typeof Request)(request, probe);
  } catch {
    return request.body;
  }
  // Not bytes, which the `fetch` of Node.js 20 cannot send again after a redirect.
  return new Blob([await copy.arrayBuffer()]);
}

/**
 * Returns a function that gives the options as they are at this moment. `fetch` reads its arguments at once, so a
 * caller may change them before a retry. A custom `fetch` gets the caller's own objects as long as they are unchanged.
 */
export function preserve(init: RequestInit): () => RequestInit {
  const headers = init.headers && copyHeaders(init.headers);
  const body = init.body && copyBody(init.body);
  return () =>
    Object.assign({}, init, differ(init.headers, headers) && { headers }, differ(init.body, body) && { body });
}

function differ(own: unknown, copy: unknown): boolean {
  const content = (value: object) =>
    viewOf(value) ?? (Symbol.iterator in value ? [...(value as Iterable<unknown>)] : Object.entries(value));
  return own !== copy && !isDeepStrictEqual(content(Object(own)), content(Object(copy)));
}

function copyBody(body: NonNullable<RequestInit['body']>): typeof body {
  const bytes = viewOf(body);
  if (bytes) return Buffer.from(bytes);
  if (!['FormData', 'URLSearchParams'].includes(String(tagOf(body))) || !(Symbol.iterator in Object(body))) return body;
  const copy = new (body.constructor as typeof FormData)();
  for (const [name, value] of body as FormData) copy.append(name, value);
  return copy;
}
