// One page of services, with their health and traffic.

import type { Schema } from '../../api';
import { type Cursor, hrefWith, links } from '../../lib/url';
import { Button, Empty, Pager, ProblemTexts, ServiceName, Table } from '../../ui';
import { HealthBadge } from './badges';
import { callableText, capacityNotes } from './capacity';
import { figureColumns } from './figures';

type Row = Schema<'InventoryService'>;

interface Props {
  page: Schema<'InventoryServices'>;
  cursor: Cursor;
  isFiltered: boolean;
}

export function ServiceTable({ page, cursor, isFiltered }: Props) {
  const empty = isFiltered ? (
    <Empty
      title="No service matches"
      icon="search"
      action={<Button href={hrefWith({ search: null, health: null, after: null })}>Clear filters</Button>}
    />
  ) : (
    <Empty title="No services yet" icon="services" command="quorate register web 10.0.0.5:8080">
      A service appears when its first instance registers: from an SDK, over HTTP, or with this command.
    </Empty>
  );
  return (
    <>
      <Table<Row>
        label="Services"
        rows={page.services}
        rowKey={({ namespace, name }) => `${namespace}~${name}`}
        empty={empty}
        columns={[
          {
            header: 'Service',
            cell: ({ namespace, name }) => (
              <ServiceName namespace={namespace} name={name} href={links.service(namespace, name)} />
            ),
          },
          {
            header: 'Health',
            cell: (row) => (
              <>
                <HealthBadge {...row} />
                <ProblemTexts problems={row.problems} />
              </>
            ),
          },
          { header: 'Instances', cell: instances, wide: page.services.some(({ problems }) => problems.length > 0) },
          ...figureColumns<Row>(page.services, (row) => row.traffic, true),
        ]}
      />
      <Pager cursor={cursor} next={page.next} shown={page.services.length} total={page.matching} />
    </>
  );
}

function instances(row: Row) {
  return (
    <>
      <span className="nowrap">
        {row.instances === 0 && row.copies > 0 ? 'None here' : `${callableText(row)} callable`}
      </span>{' '}
      <span className="muted small">{capacityNotes(row)}</span>
    </>
  );
}
