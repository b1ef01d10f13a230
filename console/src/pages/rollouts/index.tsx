import { Page } from '../../ui';

export default function Rollouts() {
  return <Page title="Rollouts" />;
}
