import { Page } from '../../ui';

export default function Graph() {
  return <Page title="Graph" />;
}
