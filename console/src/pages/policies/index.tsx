// Traffic policies: the list, or with `service` in the URL one policy.

import { useParam } from '../../lib/url';
import { PolicyList } from './PolicyList';
import { PolicyPage } from './PolicyPage';
import './policies.css';

export default function Policies() {
  const [namespace] = useParam('namespace', 'default');
  const [service] = useParam('service', '');
  if (!service) return <PolicyList />;
  return <PolicyPage key={`${namespace} ${service}`} scope={{ namespace, service }} />;
}
