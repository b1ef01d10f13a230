// The Partitions page: all partition groups, or one.

import { useParam } from '../../lib/url';
import { GroupList } from './GroupList';
import { GroupPage } from './GroupPage';

export default function Partitions() {
  const [name] = useParam('name');
  return name ? <GroupPage key={name} name={name} /> : <GroupList />;
}
