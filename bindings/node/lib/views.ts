/** The instances of a service, which the addon updates by their changes. */

import type { Instance, ServiceEvent } from '../native/index.js';

/** A position, a number of instances to remove, and the instances to insert. */
type Change = [number, number, Instance[]];
/** The addon's `Access`. */
const [SHARED, LAZY] = [1, 2];
/** Applying the changes copies the list, so that happens when a view is read, or after so many updates. */
const MAX_UPDATES = 256;

function apply(before: Instance[], updates: Change[][]): Instance[] {
  if (updates.length === 0) return before;
  const list = before.slice();
  for (const changes of updates) {
    const { length } = list;
    for (const [position, removed, added] of changes) list.splice(position + list.length - length, removed, ...added);
  }
  return list;
}

/** A program may change a view's objects, so it gets its own. A literal is faster than a spread. */
function copy(list: Instance[]): Instance[] {
  return list.map(({ id, address, weight, zone, version, metadata, status, ttlMs, revision }) => {
    return { id, address, weight, zone, version, metadata: { ...metadata }, status, ttlMs, revision };
  });
}

/** A frozen list, whose instances are those of `list`. V8 copies a frozen array slowly, so it is not `list` itself. */
function frozen(list: Instance[]): Instance[] {
  for (const instance of list) {
    if (!Object.isFrozen(instance)) Object.freeze(Object.freeze(instance).metadata);
  }
  return Object.freeze(list.slice()) as Instance[];
}

/** Returns a function that takes the next changes and returns the list, or with `LAZY` a function that does. */
export function instanceList(): (changes: Change[], access: number) => Instance[] | (() => Instance[]) {
  let [base, updates]: [Instance[], Change[][]] = [[], []];
  let shared: Instance[] | undefined;
  return (changes, access) => {
    if (changes.length > 0) {
      updates.push(changes);
      shared = undefined;
    }
    if (access !== LAZY || updates.length > MAX_UPDATES) [base, updates] = [apply(base, updates), []];
    if (access === SHARED) shared ??= frozen(base);
    if (access !== LAZY) return (access === SHARED && shared) || copy(base);
    const [list, log, count] = [base, updates, updates.length];
    return () => {
      if (log !== updates || count < log.length) return copy(apply(list, log.slice(0, count)));
      [base, updates] = [apply(list, log), []];
      return copy(base);
    };
  };
}

/** Turns the function in a large view into a property that is computed at its first use. */
export function withLazyView(item: unknown): ServiceEvent {
  const event = item as ServiceEvent;
  const read: unknown = event.view.instances;
  if (typeof read !== 'function') return event;
  const { namespace, service, freshness } = event.view;
  let instances: Instance[] | undefined;
  event.view = {
    namespace,
    service,
    get instances(): Instance[] {
      instances ??= read() as Instance[];
      return instances;
    },
    set instances(value: Instance[]) {
      instances = value;
    },
    freshness,
  };
  return event;
}
