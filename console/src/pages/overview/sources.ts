// The routes that the overview polls.

import { useCan, useLive } from '../../api';
import { useCluster } from '../cluster/report';

/** The rows of each list. The full lists are a link away. */
export const ROWS = 5;
const PROBLEMS = 20;

export function useSources() {
  const seesServices = useCan().anyService('discover');
  const options = { enabled: seesServices };
  const namespace = '*';
  return {
    seesServices,
    cluster: useCluster(),
    problems: useLive('/v1/problems', { query: { limit: PROBLEMS } }),
    slots: useLive('/v1/cluster/slots', undefined, options),
    alerts: useLive('/v1/alerts', { query: { namespace } }, options),
    services: useLive('/v1/inventory/services', { query: { namespace, limit: 1 } }, options),
    rollouts: useLive('/v1/rollouts', { query: { namespace, active: true, limit: ROWS } }, options),
    traffic: useLive('/v1/top', { query: { limit: ROWS } }, options),
  };
}

export type Sources = ReturnType<typeof useSources>;
