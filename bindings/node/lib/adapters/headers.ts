/** Reads headers, and changes those of a request in the form that they have: a custom `fetch` may spread or index them. */

import type { Attempt } from './attempts.js';

type Init = RequestInit['headers'];

/** A copy of `own` with the changes, or `own` itself if there are none. An empty value removes a header. */
export function withHeaders(own: Init, changes: Attempt['headers']): Init {
  return Object.keys(changes).length === 0 ? own : copyHeaders(own, changes);
}

/** A copy of `own` with the changes. */
export function copyHeaders(own: Init, changes: Attempt['headers'] = {}): Init {
  const iterable = own != null && Symbol.iterator in own;
  const entries = (iterable ? [...own] : Object.entries(own ?? {})) as [string, string][];
  const changed = entries.filter(([name]) => !Object.hasOwn(changes, name.toLowerCase()));
  for (const name of Object.keys(changes)) if (changes[name]) changed.push([name, changes[name]]);
  if (!iterable) return objectOf(changed);
  // The `Headers` of any library, or a `Map`.
  return 'set' in own ? new (own.constructor as typeof Headers)(changed) : changed;
}

/** A faster `Object.fromEntries`. */
function objectOf<T>(entries: [string, T][]): Record<string, T> {
  const object: Record<string, T> = {};
  for (const [name, value] of entries) object[name] = value;
  return object;
}

/** The joined values of a header, by its name in lower case. */
export function headerIn(entries: [string, unknown][], name: string, separator: string): string | undefined {
  let values: unknown[] | undefined;
  for (const [key, value] of entries) {
    if (key.length === name.length && key.toLowerCase() === name) values = (values ?? []).concat(value ?? []);
  }
  return values?.join(separator);
}
