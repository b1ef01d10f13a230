// The overview's lists of problems, alerts, services and rollouts.

import type { ReactNode } from 'react';
import type { Schema } from '../../api';
import { unsuccessful } from '../../lib/calls';
import { count, duration, percent, rate } from '../../lib/format';
import { isFailing } from '../../lib/health';
import { links } from '../../lib/url';
import { Badge, Card, Link, Loaded, ProblemTexts, ServiceName, Table, Text, Time } from '../../ui';
import { AlertSummary } from '../alerts/AlertSummary';
import { pageOf, subjectOf } from './problems';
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

export function Problems({ query }: { query: Sources['problems'] }) {
  const { problems = [], total = 0, incomplete } = query.data ?? {};
  if (total === 0) return null;
  const notes = [
    total > problems.length && `The first ${problems.length} of ${count(total)}.`,
    incomplete && 'There are too many keys to search them all for jobs.',
  ];
  return (
    <Card title="Problems" description={notes.filter(Boolean).join(' ')} flush>
      <Table
        label="Problems"
        rows={problems}
        rowKey={(problem) => `${subjectOf(problem)} ${problem.code}`}
        columns={[
          {
            header: 'Service or job',
            cell: (problem) => (
              <>
                <Link href={pageOf(problem)}>
                  <Text>{subjectOf(problem)}</Text>
                </Link>
                <ProblemTexts problems={[problem]} />
              </>
            ),
          },
        ]}
      />
    </Card>
  );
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

function Calls({ rows }: { rows: Schema<'TopService'>[] }) {
  return (
    <Table
      label="Busiest services"
      rows={rows}
      rowKey={nameOf}
      empty={<None>No calls were reported recently. The SDKs report the calls that they balance.</None>}
      columns={[
        {
          header: 'Service',
          cell: ({ namespace, name }) => (
            <ServiceName namespace={namespace} name={name} href={links.service(namespace, name)} />
          ),
        },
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

export function BusiestServices({ query }: { query: Sources['traffic'] }) {
  return (
    <Card title="Busiest services" flush>
      <Loaded query={query}>{({ busiest }) => <Calls rows={busiest} />}</Loaded>
    </Card>
  );
}
