// The keys and folders with a prefix, a page at a time.

import { useState } from 'react';
import { type Schema, useCan, useLive } from '../../api';
import { type AnyBytes, asParams, identity, spelled } from '../../lib/anyBytes';
import { bytes, plural } from '../../lib/format';
import { href, hrefWith, useCursor, useParam, useParams } from '../../lib/url';
import { Button, Card, Empty, Icon, Link, Loaded, Page, Pager, SearchField, Segmented, Table, Toolbar } from '../../ui';
import { DeletedKeys } from './DeletedKeys';
import { DeletePrefix } from './deletions';
import { StaleCopy } from './notes';
import { folderOf, keyHref, Name, trail, within } from './paths';
import { NoMatch } from './prefixes';

const LAYOUTS = [
  { value: 'folders', label: 'Folders' },
  { value: 'flat', label: 'All keys' },
  { value: 'deleted', label: 'Deleted' },
];

export function Folder({ prefix }: { prefix: AnyBytes }) {
  const can = useCan();
  const [, setParams] = useParams();
  const [layout, setLayout] = useParam('layout', 'folders');
  const [deleting, setDeleting] = useState<{ prefix: AnyBytes; page: Schema<'KeyPage'> }>();
  const cursor = useCursor();
  const showsDeleted = layout === 'deleted';
  const query = { ...asParams('prefix', prefix), delimiter: layout === 'flat' ? '' : '/', after: cursor.after };
  const listing = useLive('/v1/keys', { query }, { enabled: can.anyKey('read') && !showsDeleted });
  const current = listing.isPlaceholderData || showsDeleted ? undefined : listing.data;
  const folder = folderOf(prefix);
  const { crumbs, last } = trail(folder);
  const newKey = (
    <Button
      variant="primary"
      icon="plus"
      href={href('/keys', { ...asParams('prefix', folder), new: 1 })}
      denied={!can.anyKey('write') && 'Needs the write right on keys'}
    >
      New key
    </Button>
  );

  if (!can.anyKey('read')) {
    return (
      <Page title="Keys">
        <Card>
          <Empty icon="keys" title="You may not read any keys">
            Ask an administrator for a role with the read right on a prefix.
          </Empty>
        </Card>
      </Page>
    );
  }
  return (
    <Page
      title={folder ? <Name value={last} /> : 'Keys'}
      documentTitle={folder ? spelled(folder) : 'Keys'}
      crumbs={folder ? crumbs : undefined}
      description={!showsDeleted && listing.data && summary(listing.data, prefix)}
      actions={
        <>
          {prefix && current && current.total > 0 && (
            <Button
              icon="trash"
              denied={(!current.may_write || current.filtered) && 'Needs the read and write rights on the whole prefix'}
              onClick={() => setDeleting({ prefix, page: current })}
            >
              Delete prefix
            </Button>
          )}
          {newKey}
        </>
      }
    >
      <Toolbar>
        <SearchField
          label="Prefix"
          placeholder="Go to a prefix"
          value={typeof prefix === 'string' ? prefix : ''}
          onChange={(text) => setParams({ prefix: text, prefix_hex: undefined, after: undefined })}
        />
        <Segmented label="Layout" options={LAYOUTS} value={layout} onChange={setLayout} />
      </Toolbar>
      <StaleCopy of={listing.data} />
      {showsDeleted ? (
        <DeletedKeys prefix={prefix} />
      ) : (
        <Loaded query={listing}>
          {(page) => (
            <Card flush>
              <div className="keys-listing">
                <Entries page={page} folder={folder} prefix={prefix} />
              </div>
              <Pager cursor={cursor} next={page.next} shown={page.entries.length} />
            </Card>
          )}
        </Loaded>
      )}
      {deleting && <DeletePrefix {...deleting} onClose={() => setDeleting(undefined)} />}
    </Page>
  );
}

function summary({ total, filtered }: Schema<'KeyPage'>, prefix: AnyBytes): string {
  return `${plural(total, 'key')}${prefix ? ' with this prefix' : ''}${filtered ? ' that you may read' : ''}`;
}

function Entries({ page, folder, prefix }: { page: Schema<'KeyPage'>; folder: AnyBytes; prefix: AnyBytes }) {
  const open = (name: AnyBytes) => hrefWith({ prefix: '', prefix_hex: '', after: '', ...asParams('prefix', name) });
  // While a page loads, the previous one is still shown, and its keys can be in another folder.
  const shown = (name: AnyBytes) => (identity(name).startsWith(identity(folder)) ? within(folder, name) : name);
  return (
    <Table
      label="Keys"
      rows={page.entries}
      rowKey={(entry) => entry.kind + spelled(entry.name)}
      empty={
        page.total > 0 ? (
          <Empty title="No more keys" />
        ) : prefix ? (
          <NoMatch
            prefix={prefix}
            noun="key"
            action={<Link href={hrefWith({ layout: 'deleted' })}>Look for deleted keys</Link>}
          />
        ) : (
          <Empty icon="keys" title="No keys yet" command="quorate put /config/color blue">
            Create one here, with any etcd client, or on the command line.
          </Empty>
        )
      }
      columns={[
        {
          header: 'Name',
          cell: ({ kind, name }) => (
            <Link className="keys-entry" href={kind === 'folder' ? open(name) : keyHref(name)}>
              <Icon name={kind === 'folder' ? 'folder' : 'file'} />
              <Name mono value={shown(name)} />
            </Link>
          ),
        },
        {
          header: 'Size',
          align: 'right',
          cell: (entry) => (entry.kind === 'folder' ? plural(entry.count, 'key') : bytes(entry.current.size)),
        },
        { header: 'Revision', align: 'right', wide: true, cell: (e) => e.kind === 'key' && e.current.mod_revision },
        {
          header: 'Lease',
          wide: true,
          cell: (entry) => entry.kind === 'key' && <span className="mono muted nowrap">{entry.current.lease_id}</span>,
        },
      ]}
    />
  );
}
