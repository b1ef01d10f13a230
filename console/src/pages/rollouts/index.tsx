// Rollouts: the list, or with `service` in the URL that service's latest rollout.

import { useParam } from '../../lib/url';
import { RolloutList } from './RolloutList';
import { RolloutPage } from './RolloutPage';
import './rollouts.css';

export default function Rollouts() {
  const [namespace] = useParam('namespace', 'default');
  const [service] = useParam('service', '');
  if (!service) return <RolloutList />;
  return <RolloutPage key={`${namespace} ${service}`} scope={{ namespace, service }} />;
}
