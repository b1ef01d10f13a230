// Which connected clients have the current policy in force, and why the others do not.

import type { Schema } from '../../api';
import { UNNAMED } from '../../lib/calls';
import { count, plural } from '../../lib/format';
import { Badge, Card, type Column, Empty, Notice, Stat, Stats, Table, Text } from '../../ui';
import { isDefaults, nameOf, type Scope } from './policy';

type Status = Schema<'PolicyStatus'>;

const missing = ({ total, in_force }: Status['callers']): number => total - in_force;

export function InForceBadge({ status: { callers, providers, unreachable } }: { status: Status }) {
  const isComplete = missing(callers) + missing(providers) + unreachable.length === 0;
  if (isComplete && callers.total === 0) return <Badge tone="neutral">no caller is connected</Badge>;
  return (
    <Badge tone={isComplete ? 'ok' : 'warn'}>
      in force at {count(callers.in_force)} of {plural(callers.total, 'caller')}
      {missing(providers) > 0 && ` and ${count(providers.in_force)} of ${plural(providers.total, 'provider')}`}
    </Badge>
  );
}

function Cause({ laggard }: { laggard: Schema<'PolicyLaggard'> }) {
  const has = laggard.revision > 0 ? `revision ${laggard.revision}` : 'no policy';
  if (laggard.unsupported) {
    return (
      <>
        <Badge tone="warn">ignores policies</Badge> Upgrade its SDK, or unset QUORATE_IGNORE_POLICIES.
      </>
    );
  }
  if (laggard.error) {
    return (
      <>
        <Badge tone="bad">rejected it</Badge> It keeps {has}: <Text>{laggard.error}</Text>
      </>
    );
  }
  return (
    <>
      <Badge tone="warn">lags</Badge> It has {has}, and may be stalled.
    </>
  );
}

export function InForce({ scope, status }: { scope: Scope; status: Status }) {
  const { callers, providers, unreachable, disconnected_edges, laggards, partial } = status;
  const behind = missing(callers) + missing(providers);
  const partly = callers.partial + providers.partial;
  const clientColumns: Column<Schema<'PolicyLaggard'>>[] = [
    { header: 'Program', cell: ({ caller }) => <Text>{caller || UNNAMED}</Text> },
    { header: 'Role', cell: (one) => (isDefaults(scope) ? `${one.role} of ${nameOf(one)}` : one.role) },
    { header: 'Client', wide: true, cell: ({ client }) => <Text>{client}</Text> },
    { header: 'Member', wide: true, cell: ({ member }) => <Text>{member}</Text> },
  ];
  const stat = (label: string, counts: Status['callers'], hint: string) => (
    <Stat
      label={label}
      value={`${count(counts.in_force)} of ${count(counts.total)}`}
      tone={missing(counts) > 0 ? 'warn' : 'neutral'}
      hint={hint}
    />
  );
  return (
    <>
      <Stats>
        <Stat label="Revision" value={status.revision || 'none'} hint="of the effective policy" />
        {stat('Callers', callers, 'apply routes, splits and retries')}
        {stat('Providers', providers, 'enforce caller lists and limits')}
      </Stats>
      {unreachable.length > 0 && (
        <Notice tone="warn" title="Some clients are not counted">
          These members do not respond: <Text>{unreachable.join(', ')}</Text>
        </Notice>
      )}
      {disconnected_edges.length > 0 && (
        <Notice tone="warn" title="Some edge nodes are disconnected">
          These were cut off or killed in the last hour, and their clients are not counted:{' '}
          <Text>{disconnected_edges.join(', ')}</Text>
        </Notice>
      )}
      <Card
        flush
        title="Clients without the current policy"
        description={behind > laggards.length && `${count(laggards.length)} of ${count(behind)} are listed.`}
      >
        <Table
          label="Clients without the current policy"
          rows={laggards}
          rowKey={(_, index) => index}
          empty={
            <Empty title={behind > 0 ? 'None that you may discover' : 'None'}>
              Programs that are not connected, or that use the HTTP API, are not counted.
            </Empty>
          }
          columns={[...clientColumns, { header: 'Cause', cell: (laggard) => <Cause laggard={laggard} /> }]}
        />
      </Card>
      {partial.length > 0 && (
        <Card
          flush
          title="Clients that cannot obey every field"
          description={`${count(partial.length)} of ${count(partly)} are listed. Explain shows what an xDS client does instead.`}
        >
          <Table<Schema<'PolicyPartialClient'>>
            label="Clients that cannot obey every field"
            rows={partial}
            rowKey={(_, index) => index}
            columns={[
              ...clientColumns,
              { header: 'Fields', cell: ({ ignored }) => <Text mono>{ignored.join(', ')}</Text> },
            ]}
          />
        </Card>
      )}
    </>
  );
}
