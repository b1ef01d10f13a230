// Hooks that keep data current by polling, and that make changes.

import {
  hashKey,
  MutationCache,
  QueryCache,
  QueryClient,
  type QueryKey,
  type UseQueryResult,
  useMutation,
  useQuery,
} from '@tanstack/react-query';
import { useEffect, useEffectEvent, useState } from 'react';
import { toast } from '../ui/Toasts';
import { ApiError, api, call } from './client';
import type { paths } from './schema';

export const POLL_MS = 2000;
export const ME = ['me'];

/** The shell learns of an expired login or a lost connection from the query `ME`. */
function checkSession(error: Error) {
  if (error instanceof ApiError && (error.status === 401 || error.isDisconnected)) {
    void queryClient.refetchQueries({ queryKey: ME }, { cancelRefetch: false });
  }
}

export const queryClient = new QueryClient({
  queryCache: new QueryCache({ onError: (error, query) => query.queryHash !== hashKey(ME) && checkSession(error) }),
  mutationCache: new MutationCache({ onError: checkSession }),
  // A server on this machine is reachable while the browser is offline. The next poll is the retry.
  defaultOptions: {
    queries: { networkMode: 'always', retry: false, gcTime: 60_000 },
    mutations: { networkMode: 'always' },
  },
});

interface LiveOptions {
  enabled?: boolean;
  /** Milliseconds between refreshes, or false for none. A function gets whether the last one has failed. */
  interval?: number | false | ((failed: boolean) => number);
  /** Whether the previous data stays while that of new parameters loads. */
  keepPrevious?: boolean;
}

/** Polls `load` while the page is visible. After a failure, the result has both the error and the last data. */
export function useLiveQuery<T>(
  key: QueryKey,
  load: (signal: AbortSignal) => Promise<T>,
  { enabled = true, interval = POLL_MS, keepPrevious = false }: LiveOptions = {},
  isSameSubject: (previous: QueryKey) => boolean = () => keepPrevious,
): UseQueryResult<T, ApiError> {
  const query = useQuery<T, ApiError>({
    queryKey: key,
    queryFn: ({ signal }) => load(signal),
    enabled,
    refetchInterval: ({ state }) => (typeof interval === 'function' ? interval(!!state.error) : interval),
    refetchOnWindowFocus: interval !== false,
    placeholderData: (data, previous) => (enabled && previous && isSameSubject(previous.queryKey) ? data : undefined),
  });
  return useSteadyError(key, query);
}

const lastErrors = new WeakMap<object, ApiError>();

/** TanStack Query clears the error of a query without data during each refresh, which would make the page flicker. */
export function useSteadyError<T>(key: QueryKey, query: UseQueryResult<T, ApiError>): UseQueryResult<T, ApiError> {
  const entry = queryClient.getQueryCache().get(hashKey(key));
  if (entry && query.error) lastErrors.set(entry, query.error);
  const error = entry?.state.status === 'pending' && query.errorUpdateCount > 0 && lastErrors.get(entry);
  if (!error) return query;
  return { ...query, data: undefined, error, status: 'error', isError: true, isPending: false } as typeof query;
}

type GetPath = { [P in keyof paths]: paths[P] extends { get: object } ? P : never }[keyof paths];
type Params<P extends GetPath> = paths[P] extends { get: { parameters: infer T } } ? T : never;
type Data<P extends GetPath> = paths[P] extends {
  get: { responses: { 200: { content: { 'application/json': infer T } } } };
}
  ? T
  : never;

/** What a request is about, as opposed to how it is filtered or paged. */
function subject([path, params]: QueryKey): string {
  const { path: names, query } = Object(params);
  return hashKey([path, names, query?.namespace, query?.service, query?.key]);
}

/** Polls a GET route. While only a filter or the page changes, the previous data stays. */
export function useLive<P extends GetPath>(path: P, params?: Params<P>, options: LiveOptions = {}) {
  const key = [path, params];
  const get = api.GET as (path: P, init: object) => Promise<{ data?: Data<P>; response: Response }>;
  return useLiveQuery(
    key,
    (signal) => call(get(path, { params, signal })),
    options,
    (previous) => options.keepPrevious ?? subject(previous) === subject(key),
  );
}

interface ActionOptions<Input, Result> {
  /** The text of a toast. */
  success?: string | ((result: Result, input: Input) => string);
  onSuccess?: (result: Result, input: Input) => void;
}

/** A change. Afterwards all data is refreshed, also after a failure, which may be a conflict or a timeout. */
export function useAction<Input = void, Result = unknown>(
  run: (input: Input) => Promise<Result>,
  { success, onSuccess }: ActionOptions<Input, Result> = {},
) {
  return useMutation<Result, ApiError, Input>({
    mutationFn: (input) => run(input),
    onSuccess: (result, input) => {
      if (success) toast(typeof success === 'string' ? success : success(result, input));
      onSuccess?.(result, input);
    },
    onSettled: () => void queryClient.invalidateQueries(),
  });
}

/**
 * Settles a save whose response was lost: it has succeeded once `isStored`, which compares the polled state with what was
 * sent. Returns whether a save has had an unknown outcome, and may thus have been applied.
 */
export function useLostResponse(
  action: { error: ApiError | null; isPending: boolean; isSuccess: boolean; reset: () => void },
  isStored: boolean,
  onSaved: () => void,
): boolean {
  const [isUncertain, setUncertain] = useState(false);
  if (action.error?.isUncertain && !isUncertain) setUncertain(true);
  const isSaved = isUncertain && isStored && !action.isPending && !action.isSuccess;
  const settle = useEffectEvent(() => {
    action.reset();
    setUncertain(false);
    toast("Saved, although the server's response was lost");
    onSaved();
  });
  useEffect(() => {
    if (isSaved) settle();
  }, [isSaved]);
  return isUncertain;
}
