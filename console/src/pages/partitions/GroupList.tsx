// The partition groups, with their counts.

import type { Schema } from '../../api';
import { count } from '../../lib/format';
import { Badge, type Column } from '../../ui';
import { RecipeList } from '../keys/RecipeList';

const COLUMNS: Column<Schema<'PartitionGroup'>>[] = [
  {
    header: 'Partitions',
    align: 'right',
    wide: true,
    cell: ({ partitions, truncated }) => (truncated ? <Badge tone="warn">too many keys</Badge> : count(partitions)),
  },
  { header: 'Workers', align: 'right', cell: ({ workers }) => count(workers) },
  { header: 'Unowned', align: 'right', cell: ({ unowned }) => count(unowned) },
  { header: 'Slow handovers', align: 'right', wide: true, cell: ({ slow_handovers }) => count(slow_handovers) },
  { header: 'Paused', align: 'right', wide: true, cell: ({ paused }) => count(paused) },
];

export function GroupList() {
  return (
    <RecipeList
      id="partitions"
      title="Partitions"
      description="A group divides its partitions among its workers, so that each has one owner."
      noun="group"
      route="/v1/partition-groups"
      rows={(page) => page.groups}
      columns={COLUMNS}
      empty={{ title: 'No partition groups', command: 'quorate partitions run collectors --count 16 -- ./collect.sh' }}
    />
  );
}
