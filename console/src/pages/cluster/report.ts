// Polls the cluster's report.

import { useContext } from 'react';
import { useLive, useMe } from '../../api';
import { StaleContext } from '../../ui/Page';

export const useCluster = () => useLive('/v1/cluster');
export type ClusterQuery = ReturnType<typeof useCluster>;

/** Whether the server has stopped responding. A lost quorum does not count: the report is still current then. */
export function useIsOffline(query: ClusterQuery): boolean {
  const [isStale, { server }] = [useContext(StaleContext), useMe()];
  return (isStale && server.has_leader) || query.error?.isDisconnected === true;
}
