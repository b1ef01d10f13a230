// One partition group: its workers, and its partitions with their owners. The server filters and pages both.

import { type Schema, useLive } from '../../api';
import { count } from '../../lib/format';
import { href, useCursor, useParam } from '../../lib/url';
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Link,
  Loaded,
  Notice,
  Page,
  Pager,
  ProblemNotices,
  SearchField,
  Select,
  Stat,
  Stats,
  Table,
  Text,
  type Tone,
  Toolbar,
} from '../../ui';
import { StaleCopy } from '../keys/notes';
import { folderHref, Name } from '../keys/paths';

const UNOWNED = 'unowned,reserved';

const FILTERS = [
  { value: '', label: 'All states' },
  { value: 'owned', label: 'Owned' },
  { value: 'handing_over,slow_handover', label: 'Handing over' },
  { value: 'slow_handover', label: 'Slow handover' },
  { value: UNOWNED, label: 'Unowned' },
  { value: 'paused', label: 'Paused' },
];

/** For the states of both workers and partitions. */
const TONES: Record<string, Tone> = {
  live: 'ok',
  leaving: 'info',
  away: 'warn',
  owned: 'ok',
  handing_over: 'info',
  slow_handover: 'warn',
  unowned: 'warn',
  reserved: 'warn',
};

function State({ of: { state } }: { of: { state: string } }) {
  return <Badge tone={TONES[state] ?? 'neutral'}>{state.replace('_', ' ')}</Badge>;
}

function WorkerLink({ name, worker }: { name: string; worker: string | null }) {
  if (worker === null) return '–';
  return (
    <Link href={href('/partitions', { name, worker })}>
      <Name mono value={worker} />
    </Link>
  );
}

const workerColumns = (name: string): Column<Schema<'PartitionWorker'>>[] => [
  { header: 'Worker', cell: ({ id }) => <WorkerLink name={name} worker={id} /> },
  { header: 'State', cell: (worker) => <State of={worker} /> },
  { header: 'Host', wide: true, cell: ({ host }) => <Text truncate>{host || '–'}</Text> },
  { header: 'PID', align: 'right', wide: true, cell: ({ pid }) => pid || '–' },
  { header: 'Weight', align: 'right', wide: true, cell: ({ weight }) => count(weight) },
  { header: 'Assigned', align: 'right', wide: true, cell: ({ assigned }) => count(assigned) },
  { header: 'Owned', align: 'right', cell: ({ owned }) => count(owned) },
];

const partitionColumns = (name: string): Column<Schema<'Partition'>>[] => [
  { header: 'Partition', cell: (partition) => <Name mono value={partition.name} /> },
  {
    header: 'State',
    cell: (partition) => (
      <>
        <State of={partition} />
        {partition.error !== null && (
          <div className="small tone-bad">
            <Text>{`Failed on ${partition.assigned}: ${partition.error}`}</Text>
          </div>
        )}
      </>
    ),
  },
  { header: 'Owner', cell: ({ owner }) => <WorkerLink name={name} worker={owner} /> },
  {
    header: 'Next owner',
    wide: true,
    cell: ({ owner, assigned }) => <WorkerLink name={name} worker={assigned === owner ? null : assigned} />,
  },
  { header: 'Token', align: 'right', wide: true, cell: ({ token }) => token ?? '–' },
];

export function GroupPage({ name }: { name: string }) {
  const [prefix, setPrefix] = useParam('prefix');
  const [state, setState] = useParam('state');
  const [worker, setWorker] = useParam('worker');
  const [cursor, workerCursor] = [useCursor(), useCursor('workers_after')];
  const pages = { limit: 50, after: cursor.after, workers_limit: 10, workers_after: workerCursor.after };
  const query = useLive('/v1/partition-group', { query: { name, prefix, state, worker, ...pages } });
  return (
    <Page
      title={<Name value={name} />}
      crumbs={[{ label: 'Partitions', href: '/partitions' }]}
      actions={query.data && <Button href={folderHref(query.data.group.state_prefix)}>Browse its keys</Button>}
    >
      <StaleCopy of={query.data} />
      <Loaded query={query}>
        {({ group, workers, workers_next, workers_total, partitions, next, total }) => (
          <>
            <Summary group={group} />
            <Card flush>
              <Table
                label="Workers"
                rows={workers}
                rowKey={({ id }) => id}
                selected={({ id }) => id === worker}
                columns={workerColumns(name)}
                empty={<Empty title="No workers">Its partitions stay unowned until one starts.</Empty>}
              />
              <Pager cursor={workerCursor} next={workers_next} shown={workers.length} total={workers_total} />
            </Card>
            <Toolbar>
              <SearchField label="Partition prefix" value={prefix} onChange={setPrefix} />
              <Select label="State" value={state} options={FILTERS} onChange={setState} />
              {worker && (
                <Button icon="close" onClick={() => setWorker('')}>
                  <Text truncate>{`Only of ${worker}`}</Text>
                </Button>
              )}
            </Toolbar>
            <Card flush>
              <Table
                label="Partitions"
                rows={partitions}
                rowKey={(partition) => partition.name}
                columns={partitionColumns(name)}
                empty={<Empty title={group.partitions > 0 ? 'No partition matches' : 'No partitions'} />}
              />
              <Pager cursor={cursor} next={next} shown={partitions.length} total={total} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Summary({ group }: { group: Schema<'PartitionGroup'> }) {
  const filter = (label: string, value: number, state: string, tone?: Tone) => (
    <Stat
      label={label}
      value={count(value)}
      tone={value > 0 ? tone : undefined}
      href={href('/partitions', { name: group.name, state })}
    />
  );
  return (
    <>
      {group.truncated && (
        <Notice tone="warn">The group has more keys than its workers can have written. Only the first are read.</Notice>
      )}
      <ProblemNotices problems={group.problems} />
      <Stats>
        <Stat label="Workers" value={count(group.workers)} tone={group.workers > 0 ? undefined : 'warn'} />
        {filter('Partitions', group.partitions, '')}
        {filter('Unowned', group.unowned, UNOWNED, 'warn')}
        {filter('Slow handovers', group.slow_handovers, 'slow_handover', 'warn')}
        {filter('Paused', group.paused, 'paused')}
      </Stats>
    </>
  );
}
