// The locks and elections that somebody holds or waits for.

import { type Schema, useCan, useLive } from '../../api';
import { identity } from '../../lib/anyBytes';
import { count } from '../../lib/format';
import { useCursor, useParam } from '../../lib/url';
import { Badge, Card, type Column, Empty, Link, Loaded, Page, Pager, SearchField, Table, Toolbar } from '../../ui';
import { StaleCopy, TimeLeft } from '../keys/notes';
import { lockHref } from '../keys/paths';
import { NoMatch } from '../keys/prefixes';
import { Holder, held, holderOf, LockName, Process, TimeHeld } from './cells';

const PAGE = 50;

const COLUMNS: Column<Schema<'Lock'>>[] = [
  {
    header: 'Name',
    cell: ({ name }) => (
      <Link href={lockHref(name)}>
        <LockName mono name={name} />
      </Link>
    ),
  },
  {
    header: 'State',
    cell: (lock) => (
      <>
        {lock.blocked_by === null ? <Badge tone="ok">{held(lock)}</Badge> : <Badge tone="warn">Blocked</Badge>}
        <TimeHeld of={holderOf(lock)} />
      </>
    ),
  },
  { header: 'Holder', wide: true, cell: (lock) => <Holder of={holderOf(lock)} /> },
  { header: 'Process', wide: true, cell: (lock) => <Process of={holderOf(lock)} /> },
  { header: 'Token', align: 'right', wide: true, cell: (lock) => holderOf(lock)?.token ?? '–' },
  { header: 'Waiters', align: 'right', cell: (lock) => count(lock.contender_count - lock.holder_count) },
  {
    header: 'Lease time left',
    wide: true,
    cell: (lock) => {
      const holder = holderOf(lock);
      return holder ? <TimeLeft lease={holder.lease} /> : '–';
    },
  },
];

export function LockList() {
  const mayRead = useCan().anyKey('read');
  const [prefix, setPrefix] = useParam('prefix');
  const cursor = useCursor();
  const locks = useLive('/v1/locks', { query: { prefix, limit: PAGE, after: cursor.after } }, { enabled: mayRead });
  const empty = prefix ? (
    <NoMatch prefix={prefix} noun="lock or election" />
  ) : (
    <Empty
      icon="locks"
      title={locks.data?.filtered ? 'No lock that you may see' : 'Nobody holds a lock'}
      command="quorate lock nightly -- sleep 60"
    >
      Locks and elections appear here while they are held, whether through an SDK, the command line or etcdctl.
    </Empty>
  );
  return (
    <Page
      title="Locks and elections"
      description={`The holder of an election is its leader.${locks.data?.filtered ? ' You see those whose keys you may read.' : ''}`}
    >
      {mayRead ? (
        <>
          <Toolbar>
            <SearchField label="Name prefix" value={prefix} onChange={setPrefix} />
          </Toolbar>
          <StaleCopy of={locks.data} />
          <Loaded query={locks}>
            {(page) => (
              <Card flush>
                <Table
                  label="Locks"
                  rows={page.locks}
                  rowKey={({ name }) => identity(name)}
                  columns={COLUMNS}
                  empty={empty}
                />
                <Pager cursor={cursor} next={page.next} shown={page.locks.length} />
              </Card>
            )}
          </Loaded>
        </>
      ) : (
        <Card>
          <Empty icon="locks" title="You may not read any locks">
            A lock is the keys under its name. Ask an administrator for a role with the read right on that prefix.
          </Empty>
        </Card>
      )}
    </Page>
  );
}
