// The edge nodes. A cluster without any gets no card.

import { type Schema, useLive } from '../../api';
import { count, duration, plural } from '../../lib/format';
import { useCursor, useParam } from '../../lib/url';
import { Card, Empty, Loaded, Pager, SearchField, Table, Tag, Text } from '../../ui';

const PAGE_SIZE = 20;

export function EdgeNodes() {
  const [search, setSearch] = useParam('search');
  const cursor = useCursor('after');
  const query = useLive('/v1/cluster/edges', { query: { search, after: cursor.after, limit: PAGE_SIZE } });
  const page = query.data;
  // While a search is being cleared, the data is still that of the search.
  if (!page?.total && !search && !query.isPlaceholderData) return null;
  return (
    <Card
      title="Edge nodes"
      description={page && <Summary page={page} />}
      actions={
        <SearchField label="Search the edge nodes" value={search} onChange={setSearch} placeholder="Name or zone" />
      }
      flush
    >
      <Loaded query={query}>
        {({ edges, next, total }) => (
          <>
            <Table
              label="Edge nodes"
              rows={edges}
              rowKey={(edge) => edge.id}
              empty={<Empty title="No edge node matches" />}
              columns={[
                { header: 'Edge node', cell: (edge) => <Name edge={edge} /> },
                {
                  header: 'Addresses',
                  cell: (edge) => <Text mono>{edge.addresses.join(' ') || '–'}</Text>,
                  wide: true,
                },
                { header: 'Zone', cell: (edge) => <Text>{edge.zone ?? '–'}</Text>, wide: true },
                { header: 'Version', cell: (edge) => <Text>{edge.version}</Text>, wide: true },
                { header: 'Upstream', cell: (edge) => <Text>{edge.upstream}</Text> },
                { header: 'Connected', cell: (edge) => duration(edge.connected_ms), align: 'right', wide: true },
                { header: 'Instances', cell: (edge) => count(edge.instances), align: 'right', wide: true },
                { header: 'Sessions', cell: (edge) => count(edge.sessions), align: 'right' },
              ]}
            />
            <Pager cursor={cursor} next={next} shown={edges.length} total={total} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Summary({ page: { total, sessions, unreachable } }: { page: Schema<'EdgeNodePage'> }) {
  return (
    <>
      {plural(total, 'edge node')} with {plural(sessions, 'session')}.
      {unreachable.length > 0 && (
        <>
          {' '}
          Not counted are those of unreachable members: <Text>{unreachable.join(', ')}</Text>.
        </>
      )}
    </>
  );
}

function Name({ edge }: { edge: Schema<'ListedEdgeNode'> }) {
  return (
    <div className="row">
      <Text>{edge.name}</Text>
      {edge.takes_clients && <Tag>takes clients</Tag>}
      {edge.read_only && <Tag>read-only</Tag>}
    </div>
  );
}
