// The requests that several views of a key make.

import { api, call, useLive } from '../../api';
import { type AnyBytes, asParams } from '../../lib/anyBytes';

/** The value at a revision never changes, so it is read again only in case the request has failed. */
const RETRY_MS = 20_000;

export function useValueAt(name: AnyBytes, revision: number | undefined, keepPrevious = false) {
  const query = { ...asParams('key', name), revision };
  return useLive('/v1/key', { query }, { enabled: !!revision, interval: RETRY_MS, keepPrevious });
}

/** Replaces the value of `mod_revision`, or creates the key if that is 0. */
export function putKey(name: AnyBytes, value: AnyBytes, mod_revision: number, why?: string) {
  const query = { ...asParams('key', name), why };
  return call(api.PUT('/v1/key', { params: { query }, body: { value, mod_revision } }));
}
