// The Services pages: all services, or the one that the URL names.

import { useParams } from '../../lib/url';
import { ServicePage } from './ServicePage';
import { ServicesPage } from './ServicesPage';
import './services.css';

export default function Services() {
  const [params] = useParams();
  const [namespace, name] = [params.get('namespace') || 'default', params.get('service')];
  return name ? <ServicePage key={`${namespace}~${name}`} service={{ namespace, name }} /> : <ServicesPage />;
}
