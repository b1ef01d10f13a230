// The state that lives in the URL. Names go in the query string, where any text survives; a path would lose `..`.

import { useMemo } from 'react';
import { navigate as go, useHistoryState, useSearch } from 'wouter/use-browser-location';

export const BASE = '/ui';

type Values = Record<string, string | number | boolean | null | undefined>;

function merged(search: string, values: Values): string {
  const params = new URLSearchParams(search);
  for (const [name, value] of Object.entries(values)) {
    if (value === undefined || value === null || value === '' || value === false) params.delete(name);
    else params.set(name, String(value));
  }
  // Both are allowed in a query, and make keys and addresses readable.
  const query = params.toString().replaceAll('%2F', '/').replaceAll('%3A', ':');
  return query && `?${query}`;
}

/** An address within the console. Empty values are left out. */
export function href(path: string, values: Values = {}): string {
  return path + merged('', values);
}

/** The current address with some parameters changed. */
export function hrefWith(values: Values): string {
  return (location.pathname.slice(BASE.length) || '/') + merged(location.search, values);
}

const ofService = (path: string) => (namespace: string, service: string, more?: Values) =>
  href(path, { namespace, service, ...more });

export const links = {
  service: ofService('/services'),
  graph: ofService('/graph'),
  policy: ofService('/policies'),
  rollout: ofService('/rollouts'),
  document: (namespace: string, document: string, more?: Values) =>
    href('/configuration', { namespace, document, ...more }),
  key: (key: string) => href('/keys', { key }),
};

/** Unlike a link, this does not ask about unsaved edits. */
export function navigate(to: string, { replace = false } = {}) {
  go(BASE + to, { replace });
}

function setParams(values: Values, { push = false } = {}) {
  navigate(hrefWith(values), { replace: !push });
}

export function useParams(): [URLSearchParams, typeof setParams] {
  const search = useSearch();
  return [useMemo(() => new URLSearchParams(search), [search]), setParams];
}

/** One parameter. Setting it removes those in `reset`, so that a new filter starts on the first page. */
export function useParam(name: string, fallback = '', { push = false, reset = ['after'] } = {}) {
  const [params] = useParams();
  const cleared = Object.fromEntries(reset.map((other) => [other, undefined]));
  const set = (value: string) => setParams({ ...cleared, [name]: value === fallback ? undefined : value }, { push });
  return [params.get(name) ?? fallback, set] as const;
}

export interface Cursor {
  after: string | undefined;
  /** Whether `back` leads to the previous page. After a link to a later page, it leads to the first. */
  hasPrevious: boolean;
  forward: (next: string) => void;
  back: () => void;
}

/** The position in a paged list. The cursors of the earlier pages are kept in the history entry. */
export function useCursor(name = 'after'): Cursor {
  const [params] = useParams();
  const state = useHistoryState<Record<string, string[]> | null>();
  const after = params.get(name) ?? undefined;
  const earlier = (after && state?.[name]) || [];
  const move = (to: string | undefined, trail: string[]) =>
    go(BASE + hrefWith({ [name]: to }), { state: { ...state, [name]: trail } });
  return {
    after,
    hasPrevious: earlier.length > 0,
    forward: (next) => move(next, [...earlier, after ?? '']),
    back: () => move(earlier.at(-1), earlier.slice(0, -1)),
  };
}
