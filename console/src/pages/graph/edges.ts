// Loads the edges around a service, and around each service that the user has expanded.

import { ApiError, api, call, type Schema, useLiveQuery } from '../../api';
import { namelessLabel } from '../../lib/calls';
import { qualifiedName, splitName } from '../../lib/names';

/** Edges into and out of one service; and in the view of all services. */
const PER_SIDE = 10;
const OVERALL = 30;
const PROBLEMS = 1000;
export const MAX_EXPANDED = 8;

export interface Edge extends Schema<'TrafficRow'> {
  id: string;
  /** The caller's node. Callers without a name get one for each service, since they need not be the same program. */
  from: string;
}

export interface View {
  /** `namespace/name`; empty for the view of all services. */
  center: string;
  /** Limits the view of all services. */
  namespace: string;
  expanded: string[];
  search: string;
  period: string;
}

export interface Graph {
  edges: Edge[];
  /** The services whose edges are loaded, with the number of those that are left out. */
  omitted: Record<string, number>;
  problems: Map<string, Schema<'ServiceProblem'>[]>;
  /** Each service's calls to other regions, of all its callers together. */
  remote: Map<string, Schema<'TrafficRemoteCalls'>[]>;
  partial: string[];
  filtered: boolean;
}

/** Whether a node is a service. No name begins with a parenthesis. */
export const isService = (node: string): boolean => !node.startsWith('(');
export const labelOf = (node: string): string => (isService(node) ? node : node.slice(0, node.indexOf(')') + 1));

function edgeOf(row: Schema<'TrafficRow'>): Edge {
  const from = row.caller ?? `${namelessLabel(row)} ${row.service}`;
  return { ...row, from, id: `${from} ${row.service}` };
}

async function load({ center, namespace, expanded, search, period }: View, signal: AbortSignal): Promise<Graph> {
  const around = (node: string, search?: string) => {
    const [space, service] = node ? splitName(node) : [namespace, undefined];
    const query = { namespace: space, service, search, window: period, limit: node ? PER_SIDE : OVERALL };
    return call(api.GET('/v1/inventory/edges', { params: { query }, signal }));
  };
  // A link from another user can name a service that this one may not discover.
  const skip = (error: unknown) => {
    if (error instanceof ApiError && [400, 403].includes(error.status)) return undefined;
    throw error;
  };
  const [found, first, ...others] = await Promise.all([
    call(api.GET('/v1/problems', { params: { query: { namespace: '*', limit: PROBLEMS } }, signal })),
    around(center, search),
    ...expanded.map((node) => around(node).catch(skip)),
  ]);
  const edges = new Map<string, Edge>();
  const omitted: Graph['omitted'] = {};
  const remote: Graph['remote'] = new Map();
  const add = (node: string, page: typeof first) => {
    omitted[node] = page.omitted;
    const regions = page.remote ?? [];
    for (const { service } of regions)
      remote.set(
        service,
        regions.filter((one) => one.service === service),
      );
    for (const edge of page.edges.map(edgeOf)) edges.set(edge.id, edge);
  };
  add(center, first);
  expanded.forEach((node, index) => {
    // Collapsing a node also hides what was expanded through it.
    const isReached = [...edges.values()].some(({ from, service }) => from === node || service === node);
    const page = others[index];
    if (page && isReached) add(node, page);
  });
  const problems: Graph['problems'] = new Map();
  for (const problem of found.problems) {
    const node = qualifiedName(problem.namespace ?? '', problem.name);
    problems.set(node, [...(problems.get(node) ?? []), problem]);
  }
  const sorted = [...edges.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  return { edges: sorted, omitted, problems, remote, partial: first.partial, filtered: first.filtered };
}

export function useGraph(view: View) {
  // The view of all services reads every service's statistics, so it polls only as often as SDKs report by default.
  const interval = view.center ? undefined : 10_000;
  return useLiveQuery(['graph', view], (signal) => load(view, signal), { interval, keepPrevious: true });
}
