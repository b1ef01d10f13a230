// All services and all overrides, each under a tab.

import { useState } from 'react';
import { useCan, useLive } from '../../api';
import { count } from '../../lib/format';
import { href, useCursor, useParam } from '../../lib/url';
import { Button, Card, Empty, Loaded, Page, SearchField, Select, Stat, Stats, Tabs, Toolbar } from '../../ui';
import { HEALTH } from './badges';
import { CapacityStat } from './capacity';
import { ChangeDialogs } from './changes';
import { type Change, denial } from './model';
import { Overrides } from './Overrides';
import { ServiceTable } from './ServiceTable';

const TABS = [
  { id: 'services', label: 'Services' },
  { id: 'overrides', label: 'Overrides' },
];

const HEALTH_FILTERS = [
  { value: '', label: 'Any health' },
  { value: 'impaired', label: 'Unhealthy' },
  ...Object.entries(HEALTH).map(([value, [label]]) => ({ value, label })),
];

export function ServicesPage() {
  const can = useCan();
  const [tab] = useParam('tab', 'services');
  const [namespace, setNamespace] = useParam('namespace', '*');
  const [search, setSearch] = useParam('search');
  const [health, setHealth] = useParam('health');
  const cursor = useCursor();
  const [change, setChange] = useState<Change>();
  const showsOverrides = tab === 'overrides';
  const filters = { search, health: (health || undefined) as 'impaired' | undefined, after: cursor.after };
  const list = useLive(
    '/v1/inventory/services',
    { query: showsOverrides ? { namespace, limit: 1 } : { namespace, ...filters } },
    { keepPrevious: true, enabled: can.anyService('discover') },
  );
  if (!can.anyService('discover')) {
    return (
      <Page title="Services">
        <Empty title="Your roles grant no right on any service" icon="services">
          Ask an administrator for the discover right on the services that you need.
        </Empty>
      </Page>
    );
  }

  const { totals, namespaces = [], filtered } = list.data ?? {};
  const scopes = [...new Set([namespace, '*', ...namespaces])].map((one) => ({ namespace: one }));
  const operable = scopes.filter((scope) => !denial(can, scope));
  const here = (values: Record<string, string>) =>
    href('/services', { namespace: namespace !== '*' && namespace, ...values });
  const unhealthy = totals?.impaired ?? 0;
  const namespaceFilter = (
    <Select
      label="Namespace"
      value={namespace}
      onChange={setNamespace}
      options={[{ value: '*', label: 'All namespaces' }, ...namespaces.map((value) => ({ value, label: value }))]}
    />
  );
  return (
    <Page
      title="Services"
      description={filtered && 'Only the services that your roles may discover are shown.'}
      actions={
        <>
          <Button
            icon="pause"
            denied={operable.length === 0 && 'Needs the operate right on all services of a namespace'}
            onClick={() => setChange({ kind: 'out_of_service' })}
          >
            Take out a host or zone
          </Button>
          <Button
            icon="plus"
            denied={!can.anyService('operate') && 'Needs the operate right on a service'}
            onClick={() => setChange({ kind: 'add' })}
          >
            Add persistent instance
          </Button>
        </>
      }
    >
      {totals && (
        <Stats>
          <Stat label="Services" value={count(totals.services)} href={here({})} />
          <Stat
            label="Unhealthy"
            value={count(unhealthy)}
            tone={totals.outages > 0 ? 'bad' : unhealthy > 0 ? 'warn' : 'neutral'}
            href={here({ health: 'impaired' })}
          />
          <CapacityStat counts={totals} />
          <Stat label="Out of service" value={count(totals.out_of_service)} href={here({ tab: 'overrides' })} />
        </Stats>
      )}
      <Tabs label="Lists" tabs={TABS} value={showsOverrides ? tab : 'services'} reset={['after', 'search', 'health']} />
      {showsOverrides ? (
        <Card flush>
          <Toolbar>{namespaceFilter}</Toolbar>
          <Overrides namespace={namespace} open={setChange} />
        </Card>
      ) : (
        <Card flush>
          <Toolbar>
            <SearchField label="Search services" value={search} onChange={setSearch} />
            {namespaceFilter}
            <Select label="Health" value={health} onChange={setHealth} options={HEALTH_FILTERS} />
          </Toolbar>
          <Loaded query={list}>
            {(page) => <ServiceTable page={page} cursor={cursor} isFiltered={!!(search || health || cursor.after)} />}
          </Loaded>
        </Card>
      )}
      {change && (
        <ChangeDialogs
          change={change}
          service={{ namespace: namespace === '*' ? 'default' : namespace, name: '' }}
          scopes={operable}
          onClose={() => setChange(undefined)}
        />
      )}
    </Page>
  );
}
