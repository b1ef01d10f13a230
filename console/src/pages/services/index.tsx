import { Page } from '../../ui';

export default function Services() {
  return <Page title="Services" />;
}
