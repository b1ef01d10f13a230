// The buttons that lead from one page about a service to the others.

import { links } from '../lib/url';
import { Button } from './Button';

const PAGES = [
  { page: 'service', icon: 'services', label: 'Service' },
  { page: 'graph', icon: 'graph', label: 'Call graph' },
  { page: 'policy', icon: 'policies', label: 'Policy' },
  { page: 'rollout', icon: 'rollouts', label: 'Rollout' },
] as const;

interface Props {
  namespace: string;
  service: string;
  current: (typeof PAGES)[number]['page'];
}

export function ServiceLinks({ namespace, service, current }: Props) {
  return PAGES.filter(({ page }) => page !== current).map(({ page, icon, label }) => (
    <Button key={page} icon={icon} href={links[page](namespace, service)}>
      {label}
    </Button>
  ));
}
