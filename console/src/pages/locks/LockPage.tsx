// One lock or election: its holder, and its waiters in the order in which they get it.

import { useState } from 'react';
import { type Schema, useCan, useLive } from '../../api';
import { type AnyBytes, asParams, toBytes } from '../../lib/anyBytes';
import { plural } from '../../lib/format';
import { useCursor } from '../../lib/url';
import { Badge, Button, Card, Empty, Link, Loaded, Notice, Page, Pager, Table } from '../../ui';
import { StaleCopy, TimeLeft } from '../keys/notes';
import { keyHref, Name } from '../keys/paths';
import { held, LockName, Process, TimeHeld, Value } from './cells';
import { Revoke } from './Revoke';

const PAGE = 50;

export function LockPage({ name }: { name: AnyBytes }) {
  const can = useCan();
  const cursor = useCursor();
  const [revoking, setRevoking] = useState<Schema<'LockContender'>>();
  const lock = useLive('/v1/lock', { query: { ...asParams('name', name), limit: PAGE, after: cursor.after } });
  const contenders = lock.data?.contender_count;
  const blocker = lock.data?.blocked_by;
  return (
    <Page
      title={<LockName name={name} />}
      crumbs={[{ label: 'Locks and elections', href: '/locks' }]}
      description={
        lock.data &&
        !!contenders &&
        (blocker
          ? `No holder, ${plural(contenders, 'waiter')}`
          : `${held(lock.data)}, with ${plural(contenders - lock.data.holder_count, 'waiter')}`)
      }
    >
      <StaleCopy of={lock.data} />
      {blocker && (
        <Notice tone="warn" title="An older key blocks this lock">
          The oldest key under a lock’s name wins, and{' '}
          <Link href={keyHref(blocker)}>
            <Name mono value={blocker} />
          </Link>{' '}
          is not one of its contenders. They wait until all such older keys are deleted.
        </Notice>
      )}
      <Loaded query={lock}>
        {(queue) => (
          <Card flush>
            <Table
              label="Holder and waiters"
              rows={queue.contenders}
              rowKey={(one) => one.lease.id}
              empty={
                <Empty icon="locks" title={contenders ? 'No more waiters' : 'Nobody holds this lock or waits for it'}>
                  Its next contender appears here.
                </Empty>
              }
              columns={[
                {
                  header: 'State',
                  cell: (one) => (
                    <>
                      {one.is_holder ? <Badge tone="ok">Holder</Badge> : <Badge>Waiter</Badge>}
                      <TimeHeld of={one} />
                    </>
                  ),
                },
                {
                  header: 'Mode',
                  wide: true,
                  cell: ({ mode, limit }) => (limit === null ? mode : `1 of ${plural(limit, 'permit')}`),
                },
                { header: 'Token', align: 'right', wide: true, cell: (one) => one.token },
                { header: 'Value', cell: (one) => <Value of={one} /> },
                { header: 'Process', cell: (one) => <Process of={one} /> },
                {
                  header: 'Lease',
                  wide: true,
                  cell: (one) => (
                    <Link className="mono nowrap" href={keyHref(one.key)}>
                      {one.lease.id}
                    </Link>
                  ),
                },
                { header: 'Time left', wide: true, cell: (one) => <TimeLeft lease={one.lease} /> },
                {
                  header: 'Actions',
                  hideHeader: true,
                  align: 'right',
                  cell: (one) => (
                    <Button
                      small
                      denied={!can.key('write', toBytes(one.key)) && 'Needs the write right on the lock’s keys'}
                      onClick={() => setRevoking(one)}
                    >
                      {one.is_holder ? 'Release' : 'Remove'}
                    </Button>
                  ),
                },
              ]}
            />
            <Pager cursor={cursor} next={queue.next} shown={queue.contenders.length} total={contenders} />
          </Card>
        )}
      </Loaded>
      {revoking && lock.data && <Revoke lock={lock.data} contender={revoking} onClose={() => setRevoking(undefined)} />}
    </Page>
  );
}
