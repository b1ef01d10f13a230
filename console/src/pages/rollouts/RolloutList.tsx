// The latest rollout of each service that the user may discover.

import { useState } from 'react';
import { useCan, useLive } from '../../api';
import { links, useCursor, useParam } from '../../lib/url';
import {
  Button,
  Card,
  Empty,
  Loaded,
  Page,
  Pager,
  SearchField,
  Segmented,
  ServiceName,
  Table,
  Text,
  Time,
  Toolbar,
} from '../../ui';
import { NamespaceFilter } from '../policies/NamespaceFilter';
import { nameOf } from '../policies/policy';
import { ServiceDialog } from '../policies/ServiceDialog';
import { RolloutBadge } from './state';

const FILTERS = [
  { value: 'all', label: 'All' },
  { value: 'active', label: 'Running or paused' },
];

export function RolloutList() {
  const [namespace] = useParam('namespace', '*');
  const [search, setSearch] = useParam('search', '');
  const [show, setShow] = useParam('show', 'all');
  const cursor = useCursor('after');
  const [isStarting, setStarting] = useState(false);
  const denied = !useCan().anyService('operate') && 'Needs the operate right on a service';
  const active = show === 'active';
  const page = useLive('/v1/rollouts', { query: { namespace, search, active, limit: 50, after: cursor.after } });
  const empty =
    search || active ? (
      <Empty title="No rollout matches">Change the search, or show all rollouts.</Empty>
    ) : (
      <Empty title="No rollouts yet" command="quorate rollout start orders">
        Add a split to a service's policy, and then start its rollout here or on the command line.
      </Empty>
    );
  return (
    <Page
      title="Rollouts"
      description="A rollout gives a canary a growing share of the calls, and rolls it back if it fails more or is slower."
      actions={
        <Button variant="primary" icon="plus" denied={denied} onClick={() => setStarting(true)}>
          New rollout
        </Button>
      }
    >
      <Toolbar>
        <SearchField label="Search rollouts" value={search} onChange={setSearch} />
        <NamespaceFilter />
        <Segmented label="State" options={FILTERS} value={active ? 'active' : 'all'} onChange={setShow} />
      </Toolbar>
      <Loaded query={page}>
        {({ rollouts, next, total, filtered }) => (
          <>
            <Card flush>
              <Table
                label="Rollouts"
                rows={rollouts}
                rowKey={nameOf}
                empty={empty}
                columns={[
                  {
                    header: 'Service',
                    cell: ({ namespace, service }) => (
                      <ServiceName namespace={namespace} name={service} href={links.rollout(namespace, service)} />
                    ),
                  },
                  { header: 'State', cell: ({ state }) => <RolloutBadge state={state} /> },
                  { header: 'Canary', align: 'right', cell: ({ percent }) => (percent === null ? '–' : `${percent}%`) },
                  {
                    header: 'Step',
                    wide: true,
                    cell: ({ step, plan }) => <span className="nowrap">{`${step} of ${plan.steps.length}`}</span>,
                  },
                  { header: 'Last event', wide: true, cell: ({ reason }) => <Text>{reason}</Text> },
                  { header: 'Started', wide: true, cell: ({ started }) => <Time ms={started.at_ms} /> },
                ]}
              />
              <Pager cursor={cursor} next={next} shown={rollouts.length} total={total} />
            </Card>
            {filtered && <p className="muted small">Only the rollouts that your roles may discover are listed.</p>}
          </>
        )}
      </Loaded>
      {isStarting && (
        <ServiceDialog
          title="New rollout"
          hint="NAMESPACE/NAME. You see its plan before anything starts."
          link={links.rollout}
          onClose={() => setStarting(false)}
        />
      )}
    </Page>
  );
}
