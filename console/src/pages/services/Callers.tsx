// The services that call one service, or only subscribe to it.

import { type Schema, useLive } from '../../api';
import { usePeriod } from '../../charts/period';
import { namelessLabel, statusCounts } from '../../lib/calls';
import { count } from '../../lib/format';
import { splitName } from '../../lib/names';
import { links, useCursor } from '../../lib/url';
import { Card, Empty, Loaded, Pager, ServiceName, Table } from '../../ui';
import { figureColumns, NONE } from './figures';
import type { ServiceKey } from './model';
import { Traces } from './Traces';

type Row = Schema<'TrafficRow'>;

const PAGE_SIZE = 50;

export function Callers({ service: { namespace, name } }: { service: ServiceKey }) {
  const [period] = usePeriod('5m');
  const cursor = useCursor();
  const query = useLive('/v1/traffic/{service}', {
    path: { service: name },
    query: { namespace, by: 'caller', window: period },
  });
  const first = Math.max(Number(cursor.after) || 0, 0);
  return (
    <Card title="Callers" description={`Over the last ${period}, the busiest first`} flush>
      <Loaded query={query}>
        {({ services }) => {
          const all = (services[0]?.rows ?? []).toSorted((a, b) => b.calls - a.calls);
          const rows = all.slice(first, first + PAGE_SIZE);
          const next = first + PAGE_SIZE < all.length ? first + PAGE_SIZE : null;
          return (
            <>
              <Table<Row>
                label="Callers"
                rows={rows}
                rowKey={(row) => row.caller ?? String(row.overflow)}
                empty={
                  <Empty title="No callers">A caller appears when an SDK client discovers or calls this service.</Empty>
                }
                columns={[
                  { header: 'Caller', cell: caller },
                  ...figureColumns<Row>(rows, (row) => row),
                  { header: 'Retries', align: 'right', wide: true, cell: (row) => countOrNone(row.retries) },
                  { header: 'Subscribers', align: 'right', wide: true, cell: (row) => countOrNone(row.subscribers) },
                  rows.some((row) => row.statuses) && { header: 'Statuses', wide: true, cell: statuses },
                  rows.some((row) => row.traces) && { header: 'Traces', cell: (row) => <Traces traces={row.traces} /> },
                ]}
              />
              <Pager cursor={cursor} next={next} shown={rows.length} total={all.length} />
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

const countOrNone = (value: number) => (value > 0 ? count(value) : NONE);

const statuses = (row: Row) => statusCounts(row) || NONE;

function caller(row: Row) {
  const { caller } = row;
  if (!caller) return <span className="muted">{namelessLabel(row)}</span>;
  const [namespace, name] = splitName(caller);
  return <ServiceName namespace={namespace} name={name} href={links.service(namespace, name)} />;
}
