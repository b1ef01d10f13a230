// The scheduled jobs, with their last and next runs.

import { type Schema, useLive } from '../../api';
import { href, useCursor, useParam } from '../../lib/url';
import {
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
  Text,
  Time,
  Toolbar,
} from '../../ui';
import { StaleCopy } from '../keys/notes';
import { Name } from '../keys/paths';
import { NextRun, Outcome, Replicas, When } from './cells';

const COLUMNS: Column<Schema<'Job'>>[] = [
  {
    header: 'Name',
    cell: ({ name }) => (
      <Link href={href('/schedules', { name })}>
        <Name mono value={name} />
      </Link>
    ),
  },
  { header: 'Schedule', wide: true, cell: (job) => <When job={job} /> },
  { header: 'Replicas', align: 'right', cell: (job) => <Replicas job={job} /> },
  { header: 'Next run', wide: true, cell: (job) => <NextRun job={job} /> },
  { header: 'Last run', wide: true, cell: ({ runs: [last] }) => (last ? <Time ms={last.scheduled_at_ms} /> : '–') },
  { header: 'Outcome', cell: ({ runs: [last] }) => (last ? <Outcome run={last} /> : '–') },
  { header: 'Host', wide: true, cell: ({ runs: [last] }) => <Text truncate>{last?.host ?? '–'}</Text> },
];

export function JobList() {
  const [prefix, setPrefix] = useParam('prefix');
  const cursor = useCursor();
  const page = useLive('/v1/jobs', { query: { prefix, limit: 50, after: cursor.after } });
  const empty = prefix ? (
    <Empty icon="search" title="No job has this prefix">
      A prefix is the exact start of a name, including any leading slash.
    </Empty>
  ) : (
    <Empty icon="schedules" title="No scheduled jobs" command="quorate schedule run backup 1h -- ./backup.sh">
      The jobs of the SDKs and the command line appear here, if you may read their keys.
    </Empty>
  );
  return (
    <Page title="Schedules" description="Each scheduled time of a job runs on one of its replicas.">
      <Toolbar>
        <SearchField label="Name prefix" value={prefix} onChange={setPrefix} />
      </Toolbar>
      <StaleCopy of={page.data} />
      <Loaded query={page}>
        {({ jobs, next, incomplete }) => (
          <>
            {incomplete && (
              <Notice>There are too many keys to search them all. Type a prefix to find more jobs.</Notice>
            )}
            <Card flush>
              <Table label="Jobs" rows={jobs} rowKey={({ name }) => name} columns={COLUMNS} empty={empty} />
              <Pager cursor={cursor} next={next} shown={jobs.length} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
