// One service: its figures, and its instances, traffic, timeline, alerts and overrides under tabs.

import { useState } from 'react';
import { type Schema, useCan, useLive } from '../../api';
import { TrafficCharts } from '../../charts/TrafficCharts';
import { overload, refusals, statusCounts, unsuccessful } from '../../lib/calls';
import { duration, rate } from '../../lib/format';
import { isFailing, isRefused } from '../../lib/health';
import { remoteShare, remoteText } from '../../lib/regions';
import { href, links, useParam } from '../../lib/url';
import { Card, ErrorNotice, Page, ServiceLinks, ServiceName, Stat, Stats, Tabs, Text } from '../../ui';
import { History } from '../alerts/lists';
import { HealthBadge } from './badges';
import { Callers } from './Callers';
import { CapacityStat } from './capacity';
import { ChangeDialogs } from './changes';
import { InstanceDetails } from './InstanceDetails';
import { INSTANCE_FILTERS, Instances, useInstances } from './Instances';
import { type Change, denial, type ServiceKey, targetOf } from './model';
import { AlertNotices, RemoteNotice, RolloutNotice, ServiceProblems, useAlerts } from './notices';
import { Overrides } from './Overrides';
import { Timeline } from './Timeline';

export function ServicePage({ service }: { service: ServiceKey }) {
  const { namespace, name } = service;
  const can = useCan();
  const [given] = useParam('tab');
  const tab = ['traffic', 'timeline', 'alerts', 'overrides'].includes(given) ? given : 'instances';
  const [selected, select] = useParam('instance', '', { reset: [] });
  const [change, setChange] = useState<Change>();
  const instances = useInstances(service, tab === 'instances');
  const traffic = useLive('/v1/traffic/{service}', { path: { service: name }, query: { namespace } });
  const alerts = useAlerts(service);
  const header = {
    title: <ServiceName namespace={namespace} name={name} />,
    crumbs: [
      { label: 'Services', href: '/services' },
      { label: <Text>{namespace}</Text>, href: href('/services', { namespace }) },
    ],
  };
  if (instances.error?.status === 403) {
    return (
      <Page {...header}>
        <ErrorNotice error={instances.error} />
      </Page>
    );
  }

  const page = instances.data;
  const total = traffic.data?.services[0]?.rows[0];
  const scopes = [targetOf(service), { namespace }, { namespace: '*' }];
  return (
    <Page
      {...header}
      badges={page && <HealthBadge health={page.health} problems={page.problems} instances={page.counts.instances} />}
      actions={<ServiceLinks namespace={namespace} service={name} current="service" />}
    >
      {page?.complete && <ServiceProblems page={page} />}
      {page?.complete && <RemoteNotice page={page} />}
      <AlertNotices alerts={alerts} />
      <RolloutNotice service={service} />
      {page && <Figures service={service} page={page} row={total} />}
      <Tabs
        label="Service"
        value={tab}
        reset={['after', ...INSTANCE_FILTERS]}
        tabs={[
          { id: 'instances', label: 'Instances' },
          { id: 'traffic', label: 'Traffic' },
          { id: 'timeline', label: 'Timeline' },
          { id: 'alerts', label: 'Alert history' },
          { id: 'overrides', label: 'Overrides' },
        ]}
      />
      {tab === 'instances' && <Instances service={service} query={instances} open={setChange} />}
      {tab === 'traffic' && (
        <>
          <Card title="Rate, unsuccessful calls and latency">
            <TrafficCharts namespace={namespace} service={name} />
          </Card>
          <Callers service={service} />
        </>
      )}
      {tab === 'timeline' && <Timeline service={service} />}
      {tab === 'alerts' && (
        <Card flush>
          <History namespace={namespace} service={name} />
        </Card>
      )}
      {tab === 'overrides' && (
        <Card flush>
          <Overrides namespace={namespace} service={name} open={setChange} />
        </Card>
      )}
      {selected && <InstanceDetails service={service} id={selected} open={setChange} onClose={() => select('')} />}
      {change && (
        <ChangeDialogs
          change={change}
          service={service}
          scopes={scopes.filter((scope) => !denial(can, scope))}
          onClose={() => setChange(undefined)}
        />
      )}
    </Page>
  );
}

interface FiguresProps {
  service: ServiceKey;
  page: Schema<'InventoryInstances'>;
  row: Schema<'TrafficRow'> | undefined;
}

function Figures({ service: { namespace, name }, page, row }: FiguresProps) {
  const [overloaded, refused] = row ? [overload(row), refusals(row)] : [];
  const tone = row && isRefused(row) ? 'warn' : 'neutral';
  const charts = links.service(namespace, name, { tab: 'traffic' });
  return (
    <Stats>
      <CapacityStat counts={page.counts} suspects={page.states.suspect} />
      <Stat label="Rate" value={row?.calls ? rate(row.rate) : '–'} href={charts} />
      <Stat
        label="Unsuccessful"
        value={(row && unsuccessful(row)) ?? '–'}
        hint={row && statusCounts(row, 2)}
        tone={isFailing(row) ? 'bad' : 'neutral'}
        href={charts}
      />
      {page.remote && <Stat label="To other regions" value={remoteShare(page.remote)} hint={remoteText(page.remote)} />}
      {overloaded && <Stat label="Overloaded" value={overloaded} tone={tone} href={charts} />}
      {refused && <Stat label="Refused" value={refused} tone={tone} href={charts} />}
      <Stat label="Latency, p99" value={row?.p99_ms == null ? '–' : duration(row.p99_ms)} href={charts} />
    </Stats>
  );
}
