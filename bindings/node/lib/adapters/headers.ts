/** Changes the headers of a request, and keeps their form: a custom `fetch` may spread or index them. */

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
  const changed = [
    ...entries.filter(([name]) => !Object.hasOwn(changes, name.toLowerCase())),
    ...Object.entries(changes).filter((entry): entry is [string, string] => Boolean(entry[1])),
  ];
  if (!iterable) return Object.fromEntries(changed);
  // The `Headers` of any library, or a `Map`.
  return 'set' in own ? new (own.constructor as typeof Headers)(changed) : changed;
}
