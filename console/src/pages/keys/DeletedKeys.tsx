// The keys with a prefix that were deleted since the last compaction. Each leads to its history, which restores it.

import { api, call, useLiveQuery } from '../../api';
import { type AnyBytes, asParams, identity } from '../../lib/anyBytes';
import { useCursor } from '../../lib/url';
import { Card, Link, Loaded, Pager, Table } from '../../ui';
import { keyHref, Name } from './paths';
import { NoMatch } from './prefixes';

/** A search may visit every key with the prefix. */
const POLL_MS = 10_000;

/** The server ends a page early to bound its work, even before the first deleted key. */
async function find(prefix: AnyBytes, after: string | undefined, signal: AbortSignal) {
  for (let next = after; ; ) {
    const query = { ...asParams('prefix', prefix), after: next };
    const page = await call(api.GET('/v1/keys/deleted', { params: { query }, signal }));
    if (page.keys.length > 0 || !page.next) return page;
    next = page.next;
  }
}

export function DeletedKeys({ prefix }: { prefix: AnyBytes }) {
  const cursor = useCursor();
  const query = useLiveQuery(['deleted keys', prefix, cursor.after], (signal) => find(prefix, cursor.after, signal), {
    interval: POLL_MS,
  });
  return (
    <Card flush title="Deleted keys" description="In all folders below this one, back to the last compaction.">
      <Loaded query={query}>
        {({ keys, next }) => (
          <>
            <Table
              label="Deleted keys"
              rows={keys}
              rowKey={({ key }) => identity(key)}
              empty={<NoMatch prefix={prefix} noun="deleted key" />}
              columns={[
                {
                  header: 'Name',
                  cell: ({ key }) => (
                    <Link href={`${keyHref(key)}&tab=history`}>
                      <Name mono value={key} />
                    </Link>
                  ),
                },
                { header: 'Deleted at revision', align: 'right', cell: ({ revision }) => revision },
              ]}
            />
            <Pager cursor={cursor} next={next} shown={keys.length} />
          </>
        )}
      </Loaded>
    </Card>
  );
}
