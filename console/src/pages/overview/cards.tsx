// The overview's lists of alerts, services and rollouts.

import type { ReactNode } from 'react';
import type { Schema } from '../../api';
import { unsuccessful } from '../../lib/calls';
import { count, duration, percent, rate } from '../../lib/format';
import { FAILING_RATIO, isFailing } from '../../lib/health';
import { href, links } from '../../lib/url';
import { Badge, Card, Link, Loaded, ServiceName, Table, Time } from '../../ui';
import { AlertSummary } from '../alerts/AlertSummary';
import { HealthBadge, ProblemTexts } from '../services/badges';
import { ROWS, type Sources } from './sources';

const nameOf = (service: { namespace: string; name: string }) => `${service.namespace} ${service.name}`;

function None({ children }: { children: ReactNode }) {
  return <p className="overview-none muted">{children}</p>;
}

function All({ total, href }: { total: number | undefined; href: string }) {
  return total !== undefined && total > ROWS && <Link href={href}>All {count(total)}</Link>;
}

export function Alerts({ query }: { query: Sources['alerts'] }) {
  return (
    <Card title="Alerts" actions={<All total={query.data?.alerts.length} href="/alerts" />} flush>
      <Loaded query={query}>
        {({ alerts }) => (
          <Table
            label="Alerts"
            rows={alerts
              .toSorted((a, b) => Number(!!a.silence) - Number(!!b.silence) || b.starts_at_ms - a.starts_at_ms)
              .slice(0, ROWS)}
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

export function UnhealthyServices({ query }: { query: Sources['services'] }) {
  const all = <All total={query.data?.matching} href={href('/services', { health: 'impaired' })} />;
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
              {
                header: 'Service',
                cell: (one) => (
                  <>
                    <ServiceLink service={one} />
                    <ProblemTexts problems={one.problems} />
                  </>
                ),
              },
              { header: 'Health', cell: (one) => <HealthBadge health={one.health} problems={one.problems} /> },
              {
                header: 'Callable',
                cell: (one) => `${count(one.callable)} of ${count(one.instances)}`,
                align: 'right',
              },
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

function Unsuccessful({ service }: { service: Schema<'TopService'> }) {
  const text = unsuccessful(service) ?? '–';
  return isFailing(service) ? <Badge tone="bad">{text}</Badge> : text;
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
        { header: 'Rate', cell: (one) => (one.rate > 0 ? rate(one.rate) : '–'), align: 'right' },
        { header: 'Unsuccessful', cell: (one) => <Unsuccessful service={one} />, align: 'right' },
        rows.some((one) => one.shares.refused) && {
          header: 'Refused',
          cell: (one) => percent(one.shares.refused ?? 0),
          align: 'right',
        },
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

export function UnsuccessfulServices({ query }: { query: Sources['traffic'] }) {
  if (!query.data?.unsuccessful) return null;
  return (
    <Card title="Unsuccessful services" description="Hardly any of their calls succeeds." flush>
      <Loaded query={query}>{(top) => <Calls label="Unsuccessful services" rows={top.unsuccessful ?? []} />}</Loaded>
    </Card>
  );
}

export function RefusingServices({ query }: { query: Sources['traffic'] }) {
  if (!query.data?.refusing.length) return null;
  const description = `Their caller lists or limits refuse at least ${percent(FAILING_RATIO)} of their calls.`;
  return (
    <Card title="Refusing services" description={description} flush>
      <Loaded query={query}>{({ refusing }) => <Calls label="Refusing services" rows={refusing} />}</Loaded>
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
