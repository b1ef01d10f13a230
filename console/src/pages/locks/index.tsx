import { Page } from '../../ui';

export default function Locks() {
  return <Page title="Locks" />;
}
