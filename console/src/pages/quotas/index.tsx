// What each user and namespace uses, against its quota.

import { useState } from 'react';
import { api, call, useAction, useCan, useLive } from '../../api';
import { plural } from '../../lib/format';
import { useCursor, useParam } from '../../lib/url';
import {
  Badge,
  Button,
  Card,
  type Column,
  Confirm,
  Empty,
  Loaded,
  Meter,
  Notice,
  Page,
  Pager,
  printable,
  SearchField,
  Table,
  Tag,
  Text,
  Toolbar,
} from '../../ui';
import { type Entry, RESOURCES, titleOf } from './model';
import { QuotaDialog } from './QuotaDialog';

function Use({ entry, resource: { id, format } }: { entry: Entry; resource: (typeof RESOURCES)[number] }) {
  const [used, limit, rejections] = [entry.used[id] ?? 0, entry.quota?.limits[id], entry.rejections[id]];
  if (limit == null) return format(used);
  const text = `${format(used)} of ${format(limit)}`;
  const tone = used >= limit ? 'bad' : used >= 0.8 * limit ? 'warn' : 'info';
  return (
    <>
      <div>{text}</div>
      <Meter value={used} max={limit} tone={tone} label={text} />
      {!!rejections && (
        <div>
          <Badge tone="warn">{plural(rejections, 'rejection')}</Badge>
        </div>
      )}
    </>
  );
}

export default function Quotas() {
  const denied = !useCan().root && 'Needs the role root';
  const [search, setSearch] = useParam('search');
  const cursor = useCursor();
  const query = useLive('/v1/quotas', { query: { search, after: cursor.after } });
  const [editing, setEditing] = useState<{ entry?: Entry }>();
  const [deleting, setDeleting] = useState<Entry>();
  const remove = useAction(
    ({ kind, name }: Entry) => call(api.DELETE('/v1/quotas', { params: { query: { [kind]: name } } })),
    { success: 'Deleted the quota' },
  );
  const button = (verb: string, entry: Entry, onClick: () => void) => (
    <Button small label={printable(`${verb} the quota of ${titleOf(entry)}`)} denied={denied} onClick={onClick}>
      {verb}
    </Button>
  );
  const columns: Column<Entry>[] = [
    {
      header: 'Name',
      cell: ({ kind, name }) => (
        <>
          <Text>{name}</Text> <Tag>{kind}</Tag>
        </>
      ),
    },
    ...RESOURCES.map((resource) => ({
      header: resource.label,
      cell: (entry: Entry) => <Use entry={entry} resource={resource} />,
    })),
    {
      header: 'Actions',
      hideHeader: true,
      align: 'right',
      cell: (entry) => (
        <>
          {button(entry.quota ? 'Edit' : 'Set', entry, () => setEditing({ entry }))}{' '}
          {entry.quota && button('Delete', entry, () => setDeleting(entry))}
        </>
      ),
    },
  ];
  return (
    <Page
      title="Quotas"
      description="What each user and namespace uses. Requests are those at the busiest member."
      actions={
        <Button icon="plus" denied={denied} onClick={() => setEditing({})}>
          New quota
        </Button>
      }
    >
      {!!query.data?.unreachable.length && (
        <Notice tone="warn" title="Some use is missing">
          <Text>{query.data.unreachable.join(', ')}</Text> did not report instances, watches and requests.
        </Notice>
      )}
      <Card flush>
        <Toolbar>
          <SearchField label="Search names" value={search} onChange={setSearch} />
        </Toolbar>
        <Loaded query={query}>
          {({ entries, next, matching }) => (
            <>
              <Table<Entry>
                label="Quotas"
                rows={entries}
                rowKey={titleOf}
                empty={<Empty title="No user or namespace to show" icon="quotas" />}
                columns={columns}
              />
              <Pager cursor={cursor} next={next} shown={entries.length} total={matching} />
            </>
          )}
        </Loaded>
      </Card>
      {editing && <QuotaDialog entry={editing.entry} onClose={() => setEditing(undefined)} />}
      {deleting && (
        <Confirm
          title="Delete the quota"
          confirm="Delete"
          action={remove}
          onConfirm={() => remove.mutateAsync(deleting)}
          onClose={() => setDeleting(undefined)}
        >
          <p>
            Only the limits of the cluster will apply to <Text>{titleOf(deleting)}</Text>.
          </p>
        </Confirm>
      )}
    </Page>
  );
}
