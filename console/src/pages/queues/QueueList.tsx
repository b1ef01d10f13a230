// The work queues, with their counts.

import { type Schema, useLive } from '../../api';
import { count } from '../../lib/format';
import { href, useCursor, useParam } from '../../lib/url';
import {
  Badge,
  Card,
  type Column,
  Empty,
  Link,
  Loaded,
  Notice,
  Page,
  Pager,
  SearchField,
  Table,
  Toolbar,
} from '../../ui';
import { StaleCopy } from '../keys/notes';
import { Name } from '../keys/paths';

const COLUMNS: Column<Schema<'Queue'>>[] = [
  {
    header: 'Name',
    cell: ({ name }) => (
      <Link href={href('/queues', { name })}>
        <Name mono value={name} />
      </Link>
    ),
  },
  { header: 'Ready', align: 'right', cell: ({ ready }) => count(ready) },
  { header: 'Claimed', align: 'right', cell: ({ claimed }) => count(claimed) },
  { header: 'Delayed', align: 'right', wide: true, cell: ({ delayed }) => count(delayed) },
  {
    header: 'Dead letters',
    align: 'right',
    cell: ({ dead }) => (dead > 0 ? <Badge tone="warn">{count(dead)}</Badge> : 0),
  },
  { header: 'Waiting consumers', align: 'right', wide: true, cell: ({ waiting }) => count(waiting) },
];

export function QueueList() {
  const [prefix, setPrefix] = useParam('prefix');
  const cursor = useCursor();
  const page = useLive('/v1/queues', { query: { prefix, limit: 50, after: cursor.after } });
  const empty = prefix ? (
    <Empty icon="search" title="No queue has this prefix">
      A prefix is the exact start of a name, including any leading slash.
    </Empty>
  ) : (
    <Empty icon="queues" title="No queues" command="quorate queue put thumbnails cat.png">
      The queues of the SDKs and the command line appear here, if you may read their keys.
    </Empty>
  );
  return (
    <Page title="Queues" description="Each item goes to one consumer, and returns if that consumer fails.">
      <Toolbar>
        <SearchField label="Name prefix" value={prefix} onChange={setPrefix} />
      </Toolbar>
      <StaleCopy of={page.data} />
      <Loaded query={page}>
        {({ queues, next, incomplete }) => (
          <>
            {incomplete && (
              <Notice>There are too many keys to search them all. Type a prefix to find more queues.</Notice>
            )}
            <Card flush>
              <Table label="Queues" rows={queues} rowKey={({ name }) => name} columns={COLUMNS} empty={empty} />
              <Pager cursor={cursor} next={next} shown={queues.length} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
