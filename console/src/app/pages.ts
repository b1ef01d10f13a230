// The pages, in the order of the navigation. Each is loaded when it is first shown.

import { type ComponentType, lazy } from 'react';
import type { Can } from '../api/me';
import type { IconName } from '../ui';

interface Entry {
  path: string;
  label: string;
  icon: IconName;
  component: ComponentType;
  /** Whether the navigation offers the page to a user. */
  isOffered?: (can: Can) => boolean;
}

const page = (
  icon: IconName,
  label: string,
  load: () => Promise<{ default: ComponentType }>,
  isOffered?: Entry['isOffered'],
): Entry => ({ path: icon === 'overview' ? '/' : `/${icon}`, label, icon, component: lazy(load), isOffered });

const seesServices = (can: Can) => can.anyService('discover');
const seesKeys = (can: Can) => can.anyKey('read');
const seesDocuments = (can: Can) => can.anyService('read_config');
const isRoot = (can: Can) => can.root;

export const SECTIONS: { title?: string; pages: Entry[] }[] = [
  { pages: [page('overview', 'Overview', () => import('../pages/overview'))] },
  {
    title: 'Traffic',
    pages: [
      page('services', 'Services', () => import('../pages/services'), seesServices),
      page('graph', 'Call graph', () => import('../pages/graph'), seesServices),
      page('policies', 'Policies', () => import('../pages/policies'), seesServices),
      page('rollouts', 'Rollouts', () => import('../pages/rollouts'), seesServices),
      page('alerts', 'Alerts', () => import('../pages/alerts'), seesServices),
    ],
  },
  {
    title: 'Coordination',
    pages: [
      page('configuration', 'Configuration', () => import('../pages/configuration'), seesDocuments),
      page('keys', 'Keys', () => import('../pages/keys'), seesKeys),
      page('locks', 'Locks', () => import('../pages/locks'), seesKeys),
      page('queues', 'Queues', () => import('../pages/queues'), seesKeys),
      page('schedules', 'Schedules', () => import('../pages/schedules'), seesKeys),
      page('partitions', 'Partitions', () => import('../pages/partitions'), seesKeys),
    ],
  },
  {
    title: 'Administration',
    pages: [
      page('cluster', 'Cluster', () => import('../pages/cluster')),
      page('access', 'Access', () => import('../pages/access')),
      page('quotas', 'Quotas', () => import('../pages/quotas')),
      page('audit', 'Audit log', () => import('../pages/audit'), isRoot),
    ],
  },
];

export function pageAt(location: string): Entry | undefined {
  const path = `/${location.split('/')[1] ?? ''}`;
  return SECTIONS.flatMap(({ pages }) => pages).find((entry) => entry.path === path);
}
