// The overview's lists of alerts, services and rollouts.

import { type ReactNode, useState } from 'react';
import type { Schema } from '../../api';
import { count, duration, percent, rate } from '../../lib/format';
import { FAILING_RATIO } from '../../lib/health';
import { href, links } from '../../lib/url';
import { Badge, Button, Card, Link, Loaded, ServiceName, Table, Text, Time } from '../../ui';
import { HealthBadge } from '../services/badges';
import { ROWS, type Sources } from './sources';

/** More would make the page slow in a large outage. */
const MAX_ALERTS = 200;

const nameOf = (service: { namespace: string; name: string }) => `${service.namespace} ${service.name}`;

function None({ children }: { children: ReactNode }) {
  return <p className="overview-none muted">{children}</p>;
}

function All({ total, href }: { total: number | undefined; href: string }) {
  return total !== undefined && total > ROWS && <Link href={href}>All {count(total)}</Link>;
}

export function Alerts({ query }: { query: Sources['alerts'] }) {
  const [isExpanded, setExpanded] = useState(false);
  const total = query.data?.alerts.length ?? 0;
  const toggle = total > ROWS && (
    <Button small onClick={() => setExpanded(!isExpanded)}>
      {isExpanded ? 'Show fewer' : `Show ${count(Math.min(total, MAX_ALERTS))}`}
    </Button>
  );
  const cut = isExpanded && total > MAX_ALERTS && `The newest of ${count(total)}. quorate alerts lists all.`;
  return (
    <Card title="Alerts" description={cut} actions={toggle} flush>
      <Loaded query={query}>
        {({ alerts }) => (
          <Table
            label="Alerts"
            rows={[...alerts].sort((a, b) => b.starts_at_ms - a.starts_at_ms).slice(0, isExpanded ? MAX_ALERTS : ROWS)}
            rowKey={(alert) => `${alert.name} ${alert.namespace} ${alert.service}`}
            empty={<None>No alert is firing. Alert rules are part of a service's policy.</None>}
            columns={[
              { header: 'Alert', cell: (alert) => <AlertSummary alert={alert} /> },
              { header: 'Started', cell: (alert) => <Time ms={alert.starts_at_ms} />, align: 'right' },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function AlertSummary({ alert: { name, namespace, service, summary } }: { alert: Schema<'Alert'> }) {
  const link = name === 'RolloutFailed' ? links.rollout : links.service;
  return (
    <>
      <div className="row">
        <Badge tone="bad">{name}</Badge>
        {namespace && service && <ServiceName namespace={namespace} name={service} href={link(namespace, service)} />}
      </div>
      <Text>{summary}</Text>
    </>
  );
}

export function UnhealthyServices({ query }: { query: Sources['services'] }) {
  const all = <All total={query.data?.matching} href={href('/services', { health: 'unhealthy' })} />;
  return (
    <Card title="Unhealthy services" actions={all} flush>
      <Loaded query={query}>
        {({ services, totals }) => (
          <Table
            label="Unhealthy services"
            rows={services}
            rowKey={nameOf}
            empty={<None>{totals.services > 0 ? 'No service has an instance down.' : 'No service is known.'}</None>}
            columns={[
              { header: 'Service', cell: (one) => <ServiceLink service={one} /> },
              { header: 'Health', cell: (one) => <HealthBadge health={one.health} /> },
              { header: 'Up', cell: (one) => `${count(one.up)} of ${count(one.instances)}`, align: 'right' },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function ServiceLink({ service: { namespace, name } }: { service: { namespace: string; name: string } }) {
  return <ServiceName namespace={namespace} name={name} href={links.service(namespace, name)} />;
}

export function Rollouts({ query }: { query: Sources['rollouts'] }) {
  return (
    <Card title="Rollouts in progress" actions={<All total={query.data?.total} href="/rollouts" />} flush>
      <Loaded query={query}>
        {({ rollouts }) => (
          <Table
            label="Rollouts in progress"
            rows={rollouts}
            rowKey={(one) => `${one.namespace} ${one.service}`}
            empty={<None>No rollout is running or paused.</None>}
            columns={[
              {
                header: 'Service',
                cell: ({ namespace, service }) => (
                  <ServiceName namespace={namespace} name={service} href={links.rollout(namespace, service)} />
                ),
              },
              {
                header: 'State',
                cell: (one) => <Badge tone={one.state === 'paused' ? 'warn' : 'info'}>{one.state}</Badge>,
              },
              { header: 'Step', cell: (one) => `${one.step} of ${one.plan.steps.length}`, align: 'right', wide: true },
              {
                header: 'Canary',
                cell: (one) => (one.percent === null ? '–' : percent(one.percent / 100)),
                align: 'right',
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Errors({ ratio }: { ratio: number }) {
  return ratio >= FAILING_RATIO ? <Badge tone="bad">{percent(ratio)}</Badge> : percent(ratio);
}

function Calls({ label, rows }: { label: string; rows: Schema<'TopService'>[] }) {
  return (
    <Table
      label={label}
      rows={rows}
      rowKey={nameOf}
      empty={<None>No calls were reported recently. The SDKs report the calls that they balance.</None>}
      columns={[
        { header: 'Service', cell: (one) => <ServiceLink service={one} /> },
        { header: 'Rate', cell: (one) => rate(one.rate), align: 'right' },
        { header: 'Errors', cell: (one) => <Errors ratio={one.error_ratio} />, align: 'right' },
        {
          header: 'p99',
          cell: (one) => (one.p99_ms === null ? '–' : duration(one.p99_ms)),
          align: 'right',
          wide: true,
        },
      ]}
    />
  );
}

export function FailingServices({ query }: { query: Sources['traffic'] }) {
  const total = query.data?.failing_total ?? 0;
  if (total === 0) return null;
  const description = `At least ${percent(FAILING_RATIO)} of their calls fail.${total > ROWS ? ` These are the worst of ${count(total)}.` : ''}`;
  return (
    <Card title="Failing services" description={description} flush>
      <Loaded query={query}>{({ failing }) => <Calls label="Failing services" rows={failing} />}</Loaded>
    </Card>
  );
}

export function BusiestServices({ query }: { query: Sources['traffic'] }) {
  return (
    <Card title="Busiest services" flush>
      <Loaded query={query}>{({ busiest }) => <Calls label="Busiest services" rows={busiest} />}</Loaded>
    </Card>
  );
}
