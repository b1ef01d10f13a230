// One key: its value, its revisions and its lease. Only its last change is polled, since a value can be large.

import { useState } from 'react';
import { type Schema, useLive } from '../../api';
import { type AnyBytes, asParams, identity, spelled } from '../../lib/anyBytes';
import { bytes, plural } from '../../lib/format';
import { href, hrefWith, useParam } from '../../lib/url';
import { Badge, Button, Card, Copy, Empty, Facts, Link, Loaded, Page, Tabs } from '../../ui';
import { DeleteKey } from './deletions';
import { EditKey } from './EditKey';
import { History } from './History';
import { StaleCopy, TimeLeft } from './notes';
import { lockHref, Name, trail } from './paths';
import { useValueAt } from './requests';
import { ValueView } from './values';

const TABS = [
  { id: 'value', label: 'Value' },
  { id: 'history', label: 'History' },
];

export function KeyPage({ name }: { name: AnyBytes }) {
  const [tab] = useParam('tab', 'value');
  const [editing, setEditing] = useState<Schema<'KeyValue'>>();
  const [deleting, setDeleting] = useState<Schema<'KeyChange'>>();
  const head = useLive('/v1/key/history', { query: { ...asParams('key', name), limit: 1 } });
  const newest = head.data?.changes[0];
  const current = newest?.deleted ? undefined : newest;
  const value = useValueAt(name, current?.mod_revision, true);
  const latest = head.data && !current ? null : value.data;
  const denied = !head.data?.may_write && 'Needs the write right on this key';
  const { crumbs, last } = trail(name);
  return (
    <Page
      title={<Name value={last} />}
      documentTitle={spelled(name)}
      crumbs={crumbs}
      badges={newest?.deleted && <Badge tone="warn">Deleted</Badge>}
      actions={
        current &&
        !editing && (
          <>
            <Button icon="trash" denied={denied} onClick={() => setDeleting(current)}>
              Delete
            </Button>
            <Button
              variant="primary"
              icon="edit"
              denied={denied}
              disabled={!latest}
              onClick={() => setEditing(value.data)}
            >
              Edit
            </Button>
          </>
        )
      }
    >
      <StaleCopy of={head.data} />
      {editing ? (
        <EditKey name={name} original={editing} latest={latest} onClose={() => setEditing(undefined)} />
      ) : head.error?.status === 403 ? (
        <Card>
          <Empty icon="keys" title="You may not read this key">
            Ask an administrator for a role with the read right on <Name mono value={name} />.
          </Empty>
        </Card>
      ) : (
        <Loaded query={head}>
          {() => (
            <>
              <Tabs label="Key" tabs={TABS} value={tab} reset={['after', 'revision', 'show']} />
              {tab === 'history' ? (
                <History name={name} latest={latest} denied={denied} />
              ) : current ? (
                <div className="keys-columns">
                  <Card>
                    <Loaded query={value}>{(kv) => <ValueView name={name} value={kv.value} />}</Loaded>
                  </Card>
                  <Details name={name} current={current} />
                </div>
              ) : (
                <Missing name={name} deletion={newest} denied={denied} />
              )}
            </>
          )}
        </Loaded>
      )}
      {deleting && <DeleteKey name={name} seen={deleting} onClose={() => setDeleting(undefined)} />}
    </Page>
  );
}

function Details({ name, current }: { name: AnyBytes; current: Schema<'KeyChange'> }) {
  const id = current.lease_id;
  const { data: lease } = useLive('/v1/leases/{id}', { path: { id: id ?? '' } }, { enabled: !!id });
  const lock = lease?.keys.find(({ key }) => identity(key) === identity(name))?.lock;
  const key = (
    <>
      <Name mono value={name} /> {typeof name === 'string' && <Copy text={name} label="Copy the key" />}
    </>
  );
  return (
    <Card>
      <Facts
        items={[
          ['Key', key],
          ['Size', bytes(current.size)],
          ['Version', current.version],
          ['Modified', `revision ${current.mod_revision}`],
          ['Created', `revision ${current.create_revision}`],
          [
            'Lease',
            id ? (
              <span key="id" className="mono">
                {id}
              </span>
            ) : (
              'none'
            ),
          ],
          lease && ['Time left', <TimeLeft key="left" lease={lease} />],
          !!lease?.key_count && ['Lease has', plural(lease.key_count, 'key')],
          lock != null && [
            'Lock',
            <Link key="lock" href={lockHref(lock)}>
              <Name mono value={lock} />
            </Link>,
          ],
        ]}
      />
    </Card>
  );
}

interface MissingProps {
  name: AnyBytes;
  deletion: Schema<'KeyChange'> | undefined;
  denied: string | false;
}

function Missing({ name, deletion, denied }: MissingProps) {
  const create = (
    <Button icon="plus" denied={denied} href={href('/keys', { ...asParams('prefix', name), new: 1 })}>
      Create it
    </Button>
  );
  return (
    <Card>
      <Empty
        icon="keys"
        title={deletion ? `This key was deleted at revision ${deletion.mod_revision}` : 'This key does not exist'}
        action={
          deletion ? (
            <Button icon="history" href={hrefWith({ tab: 'history' })}>
              Restore a value
            </Button>
          ) : (
            create
          )
        }
      >
        <Name mono value={name} />
      </Empty>
    </Card>
  );
}
