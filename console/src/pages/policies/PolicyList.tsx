// All policies that the user may discover.

import { useState } from 'react';
import { useCan, useLive } from '../../api';
import { links, useCursor, useParam } from '../../lib/url';
import {
  Button,
  Card,
  Empty,
  Link,
  Loaded,
  Page,
  Pager,
  SearchField,
  ServiceName,
  Table,
  Tag,
  Text,
  Time,
  Toolbar,
} from '../../ui';
import { NamespaceFilter } from './NamespaceFilter';
import { isDefaults, nameOf } from './policy';
import { ServiceDialog } from './ServiceDialog';
import { authorOf } from './signature';

export function PolicyList() {
  const [namespace] = useParam('namespace', '*');
  const [search, setSearch] = useParam('search', '');
  const cursor = useCursor('after');
  const [isCreating, setCreating] = useState(false);
  const denied = !useCan().anyService('operate') && 'Needs the operate right on a service';
  const page = useLive('/v1/policies', { query: { namespace, search, limit: 50, after: cursor.after } });
  const empty = search ? (
    <Empty title="No policy matches">The search looks at namespaces and service names.</Empty>
  ) : (
    <Empty title="No policies yet" command="quorate policy apply orders.yaml">
      Choose New policy to write one here, or apply a file.
    </Empty>
  );
  return (
    <Page
      title="Policies"
      description="A policy steers the calls to a service: routes, splits, timeouts, retries, limits and caller lists."
      actions={
        <Button variant="primary" icon="plus" denied={denied} onClick={() => setCreating(true)}>
          New policy
        </Button>
      }
    >
      <Toolbar>
        <SearchField label="Search policies" value={search} onChange={setSearch} />
        <NamespaceFilter />
      </Toolbar>
      <Loaded query={page}>
        {({ policies, next, filtered }) => (
          <>
            <Card flush>
              <Table
                label="Policies"
                rows={policies}
                rowKey={nameOf}
                empty={empty}
                columns={[
                  {
                    header: 'Service',
                    cell: (one) => (
                      <>
                        <ServiceName
                          namespace={one.namespace}
                          name={one.service}
                          href={links.policy(one.namespace, one.service)}
                        />{' '}
                        {isDefaults(one) && <Tag>namespace defaults</Tag>}
                      </>
                    ),
                  },
                  { header: 'Revision', align: 'right', cell: ({ revision }) => revision },
                  {
                    header: 'Rollout',
                    wide: true,
                    cell: ({ namespace, service, split }) =>
                      split && (
                        <Link href={links.rollout(namespace, service)}>
                          {split.subset} at {split.percent}%
                        </Link>
                      ),
                  },
                  { header: 'Changed', cell: ({ at_ms }) => <Time ms={at_ms} /> },
                  { header: 'By', wide: true, cell: (one) => <Text>{authorOf(one)}</Text> },
                  { header: 'Reason', wide: true, cell: ({ why }) => <Text>{why}</Text> },
                ]}
              />
              <Pager cursor={cursor} next={next} shown={policies.length} />
            </Card>
            {filtered && <p className="muted small">Only the policies that your roles may discover are listed.</p>}
          </>
        )}
      </Loaded>
      {isCreating && (
        <ServiceDialog
          title="New policy"
          hint="NAMESPACE/NAME, or NAMESPACE/* for the defaults of a namespace."
          link={links.policy}
          onClose={() => setCreating(false)}
        />
      )}
    </Page>
  );
}
