import { Page } from '../../ui';

export default function Access() {
  return <Page title="Access" />;
}
