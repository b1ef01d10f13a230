// The work queues, with their counts.

import type { Schema } from '../../api';
import { count } from '../../lib/format';
import type { Column } from '../../ui';
import { RecipeList } from '../keys/RecipeList';

const COLUMNS: Column<Schema<'Queue'>>[] = [
  { header: 'Ready', align: 'right', cell: ({ ready }) => count(ready) },
  { header: 'Claimed', align: 'right', cell: ({ claimed }) => count(claimed) },
  { header: 'Delayed', align: 'right', wide: true, cell: ({ delayed }) => count(delayed) },
  { header: 'Dead letters', align: 'right', cell: ({ dead }) => count(dead) },
  { header: 'Waiting consumers', align: 'right', wide: true, cell: ({ waiting }) => count(waiting) },
];

export function QueueList() {
  return (
    <RecipeList
      id="queues"
      title="Queues"
      description="Each item goes to one consumer, and returns if that consumer fails."
      noun="queue"
      route="/v1/queues"
      rows={(page) => page.queues}
      columns={COLUMNS}
      empty={{ title: 'No queues', command: 'quorate queue put thumbnails cat.png' }}
    />
  );
}
