// Which programs have which version, and why they reject one.

import type { Schema } from '../../api';
import { count, plural } from '../../lib/format';
import { Badge, Card, Empty, Notice, Stat, Stats, Table, Text, type Tone } from '../../ui';
import { nameOf } from './document';

type Status = Schema<'ConfigStatus'>;

const STATES: Record<string, [Tone, string]> = {
  in_force: ['ok', 'in force'],
  pending: ['warn', 'not confirmed'],
  rejected: ['bad', 'rejects it'],
  gone: ['bad', 'rejected it and left'],
};

export function InForceBadge({ status }: { status: Status }) {
  const { document, version, total, in_force, rejected, unreachable } = status;
  if (version === 0) return null;
  if (total + rejected + unreachable.length === 0) return <Badge>no listeners</Badge>;
  const isComplete = in_force === total && unreachable.length === 0;
  return (
    <Badge tone={rejected > 0 ? 'bad' : isComplete ? 'ok' : document.releasing ? 'info' : 'warn'}>
      in force at {count(in_force)} of {plural(total, 'listener')}
    </Badge>
  );
}

/** The programs that a deletion affects. */
export function InUse({ status: { programs, unreachable } }: { status: Status }) {
  return (
    <>
      {programs.length > 0 && (
        <Notice tone="warn" title="The document still has listeners">
          <ul className="policies-list" aria-label="Programs that listen">
            {programs.map((program) => (
              <li key={program}>
                <Text>{program}</Text>
              </li>
            ))}
          </ul>
        </Notice>
      )}
      <Uncounted members={unreachable} />
    </>
  );
}

export function Uncounted({ members }: { members: string[] }) {
  if (members.length === 0) return null;
  return (
    <Notice tone="warn" title="Some listeners are not counted">
      Those of these members are missing: <Text>{members.join(', ')}</Text>
    </Notice>
  );
}

export function Listeners({ status }: { status: Status }) {
  const { document, version, total, in_force, rejected, listeners, unreachable } = status;
  return (
    <>
      <Stats>
        <Stat label="Version" value={version || 'none'} hint={document.releasing ? 'in release' : 'current'} />
        <Stat
          label="In force at"
          value={`${count(in_force)} of ${count(total)}`}
          hint="listeners, including those that inherit it"
        />
        <Stat
          label="Rejected by"
          value={count(rejected)}
          tone={rejected > 0 ? 'bad' : 'neutral'}
          hint="these keep their former values"
        />
      </Stats>
      <Uncounted members={unreachable} />
      <Card
        flush
        title="Listeners"
        description={
          total > listeners.length &&
          `${count(listeners.length)} of ${count(total)} are listed, those with a problem first.`
        }
      >
        <Table
          label="Listeners"
          rows={listeners}
          rowKey={(_, index) => index}
          empty={
            <Empty title="No program listens">
              A listener is an open configuration in an SDK, or quorate config watch.
            </Empty>
          }
          columns={[
            {
              header: 'Host',
              cell: ({ host, source }) => (
                <>
                  <Text>{host}</Text> <span className="muted small">{source}</span>
                </>
              ),
            },
            { header: 'Version', align: 'right', cell: (one) => one.version },
            {
              header: 'State',
              cell: ({ state, rejection }) => (
                <>
                  <Badge tone={STATES[state]?.[0]}>{STATES[state]?.[1] ?? state}</Badge> <Text>{rejection}</Text>
                </>
              ),
            },
            listeners.some((one) => one.document !== nameOf(document)) && {
              header: 'Reads',
              wide: true,
              cell: (one) => <Text>{one.document}</Text>,
            },
            {
              header: 'Instances',
              wide: true,
              cell: ({ instances, health }) => (
                <>
                  <Text>{instances.join(', ')}</Text> {health === 'down' && <Badge tone="bad">down</Badge>}
                </>
              ),
            },
            { header: 'Zone', wide: true, cell: ({ zone }) => <Text>{zone}</Text> },
            { header: 'User', wide: true, cell: ({ user }) => <Text>{user}</Text> },
          ]}
        />
      </Card>
    </>
  );
}
