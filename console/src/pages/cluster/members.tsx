// The members: their roles, lag, storage and versions.

import type { Schema } from '../../api';
import { bytes, count, duration, percent } from '../../lib/format';
import { Badge, Card, Meter, Table, Tag, Text } from '../../ui';

type Member = Schema<'ClusterMember'>;

/** A member has no name until it has started. */
export const labelOf = (member: { id: string; name: string }) => member.name || member.id;

const known = <T,>(value: T | null, format: (value: T) => string) => (value === null ? '–' : format(value));

export function Members({ cluster }: { cluster: Schema<'ClusterReport'> }) {
  const has = (member: Member, code: string) =>
    cluster.findings.some((finding) => finding.member === member.id && finding.code === code);
  const flagged = (member: Member, code: string, text: string) =>
    has(member, code) ? <Badge tone="warn">{text}</Badge> : text;
  return (
    <Card title="Members" description="Lag counts the committed log entries that a member has not applied." flush>
      <Table
        label="Members"
        rows={cluster.members}
        rowKey={(member) => member.id}
        columns={[
          { header: 'Member', cell: (one) => <Name member={one} isOwn={one.id === cluster.seen_from} /> },
          { header: 'State', cell: (one) => <State member={one} /> },
          { header: 'Role', cell: (one) => (one.role === 'leader' ? <strong>leader</strong> : one.role) },
          { header: 'Addresses', cell: (one) => <Addresses member={one} />, wide: true },
          { header: 'Version', cell: (one) => <Text>{one.version ?? (one.up ? 'unknown' : '–')}</Text>, wide: true },
          { header: 'Lag', cell: (one) => flagged(one, 'member_lagging', known(one.lag, count)), align: 'right' },
          { header: 'Storage', cell: (one) => <Storage member={one} isFull={has(one, 'quota_nearly_full')} /> },
          {
            header: 'Disk free',
            cell: (one) => flagged(one, 'disk_nearly_full', known(one.disk_free_bytes, bytes)),
            align: 'right',
            wide: true,
          },
          {
            header: 'Fsync',
            cell: (one) => flagged(one, 'slow_fsync', known(one.fsync_ms, duration)),
            align: 'right',
            wide: true,
          },
        ]}
      />
    </Card>
  );
}

function Name({ member, isOwn }: { member: Member; isOwn: boolean }) {
  return (
    <>
      <div className="row">
        <strong>
          <Text>{member.name || '(not started)'}</Text>
        </strong>
        {isOwn && (
          <span className="wide-only">
            <Tag>this server</Tag>
          </span>
        )}
      </div>
      <div className="mono small muted wide-only">{member.id}</div>
    </>
  );
}

function State({ member }: { member: Member }) {
  return (
    <div className="row">
      <Badge tone={member.up ? 'ok' : 'bad'}>{member.up ? 'up' : 'down'}</Badge>
      {member.alarms.map((alarm) => (
        <Badge key={alarm} tone="bad">
          {alarm}
        </Badge>
      ))}
    </div>
  );
}

function Addresses({ member }: { member: Member }) {
  return (
    <dl className="cluster-addresses small">
      <dt>client</dt>
      <dd>
        <Text mono>{member.client_urls.join(' ') || '–'}</Text>
      </dd>
      <dt>peer</dt>
      <dd>
        <Text mono>{member.peer_urls.join(' ')}</Text>
      </dd>
    </dl>
  );
}

function Storage({ member, isFull }: { member: Member; isFull: boolean }) {
  const { used_bytes: used, quota_bytes: quota } = member;
  if (used === null) return '–';
  if (!quota) return `${bytes(used)}, no quota`;
  const text = `${bytes(used)} of ${bytes(quota)}`;
  return (
    <div className="cluster-meter">
      {isFull ? <Badge tone="warn">{text}</Badge> : <span className="cluster-storage">{text}</span>}
      <Meter
        value={used}
        max={quota}
        tone={isFull ? 'warn' : undefined}
        label={`${percent(used / quota)} of the quota`}
      />
    </div>
  );
}
