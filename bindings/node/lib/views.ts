/** The instances of a service, which the addon updates by their changes. */

import type { Instance } from '../native/index.js';

/** Each view gets its own objects, because a program may change them. */
export function instanceList(): (changes: [number, number, Instance[]][]) => Instance[] {
  const list: Instance[] = [];
  return (changes) => {
    const { length } = list;
    for (const [position, removed, added] of changes) list.splice(position + list.length - length, removed, ...added);
    // A literal is faster than a spread.
    return list.map(({ id, address, weight, zone, version, metadata, status, ttlMs, revision }) => {
      return { id, address, weight, zone, version, metadata: { ...metadata }, status, ttlMs, revision };
    });
  };
}
