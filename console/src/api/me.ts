// The logged-in user, and what the user may do. The server enforces rights; these only decide what is offered.

import { createContext, useContext, useMemo } from 'react';
import { fromBase64, utf8 } from '../lib/bytes';
import type { Schema } from './client';

export type Me = Schema<'Me'>;

type ServiceRight = Schema<'ServiceRight'>;
type KeyAccess = 'read' | 'write';
type Key = string | Uint8Array;

const INCLUDED_IN: Partial<Record<ServiceRight, ServiceRight>> = { discover: 'operate', read_config: 'write_config' };

export const MeContext = createContext<Me | null>(null);

export function useMe(): Me {
  const me = useContext(MeContext);
  if (!me) throw new Error('useMe needs a session');
  return me;
}

/** A key with one character for each byte, so that strings compare as keys do. */
function ordered(key: Key): string {
  return Array.from(typeof key === 'string' ? utf8(key) : key, (byte) => String.fromCharCode(byte)).join('');
}

/** Greater than any byte. */
const TOP = '\u0100';

/** The first key after all those with this prefix. */
function prefixEnd(prefix: string): string {
  const stem = prefix.replace(/\xff+$/, '');
  return stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : TOP;
}

function rights({ root, keys, services }: Me) {
  const keyRanges = keys.map(({ read, write, key_base64, range_end_base64 }) => ({
    read,
    write,
    key: fromBase64(key_base64),
    rangeEnd: fromBase64(range_end_base64),
  }));
  const intervals = keyRanges
    .map((range) => {
      const [start, end] = [ordered(range.key), ordered(range.rangeEnd)];
      return { ...range, start, end: end === '' ? `${start}\0` : end === '\0' ? TOP : end };
    })
    .sort((a, b) => (a.start < b.start ? -1 : 1));

  function covers(access: KeyAccess, from: string, to: string): boolean {
    let reached = from || '\0';
    for (const interval of intervals) {
      if (interval[access] && interval.start <= reached && interval.end > reached) reached = interval.end;
    }
    return root || reached >= to;
  }

  const granted = (right: ServiceRight) => services.filter((s) => s[right] || s[INCLUDED_IN[right] ?? right]);
  const grantedIn = (right: ServiceRight, namespace: string) =>
    granted(right).filter((scope) => scope.namespace === '*' || scope.namespace === (namespace || 'default'));

  return {
    root,
    keyRanges,
    service: (right: ServiceRight, namespace: string, name: string) =>
      root || grantedIn(right, namespace).some((s) => (s.prefix ? name.startsWith(s.name) : name === s.name)),
    /** On every service of a namespace, or of all namespaces for `*`. */
    namespace: (right: ServiceRight, namespace: string) =>
      root || grantedIn(right, namespace).some((scope) => scope.prefix && scope.name === ''),
    anyService: (right: ServiceRight) => root || granted(right).length > 0,
    key: (access: KeyAccess, key: Key) => covers(access, ordered(key), `${ordered(key) || '\0'}\0`),
    /** On every key with this prefix. */
    prefix: (access: KeyAccess, prefix: Key) => covers(access, ordered(prefix), prefixEnd(ordered(prefix))),
    /** On some key with this prefix. */
    within: (access: KeyAccess, prefix: Key) =>
      root ||
      intervals.some(
        (range) => range[access] && range.end > ordered(prefix) && range.start < prefixEnd(ordered(prefix)),
      ),
    anyKey: (access: KeyAccess) => root || keys.some((range) => range[access]),
  };
}

export type Can = ReturnType<typeof rights>;

export function useCan(): Can {
  const me = useMe();
  return useMemo(() => rights(me), [me]);
}
