// The registry's slots: each node's share, and the moves in progress.

import { type Schema, useLive } from '../../api';
import { count, plural } from '../../lib/format';
import { Badge, Card, Loaded, Meter, Notice, Table, Text, type Tone } from '../../ui';
import { labelOf } from './members';

type Report = Schema<'SlotReport'>;

const TONES: Record<Schema<'SlotNodeState'>, Tone> = { up: 'ok', down: 'bad', draining: 'warn', drained: 'neutral' };
/** The slot numbers that a row names. */
const MAX_NAMED = 8;

const known = (value: number | null) => (value === null ? '–' : count(value));

export function Slots() {
  const query = useLive('/v1/cluster/slots');
  const slots = query.data;
  const description =
    slots &&
    `Each service belongs to one of ${count(slots.total)} slots, and each slot is held by up to ${plural(slots.replicas, 'data node')}.`;
  const state = slots && (
    <Badge tone={slots.unsettled > 0 ? 'info' : 'neutral'}>
      {slots.unsettled > 0 ? `${plural(slots.unsettled, 'slot')} to move` : 'no moves'}
    </Badge>
  );
  return (
    <>
      {slots && <Shortage slots={slots} />}
      <Card title="Slots" description={description} actions={state} flush>
        <Loaded query={query}>{(slots) => <Nodes slots={slots} />}</Loaded>
      </Card>
      {slots && slots.unsettled > 0 && <Moves slots={slots} />}
    </>
  );
}

function Shortage({ slots: { unheld, degraded } }: { slots: Report }) {
  if (unheld > 0) {
    return (
      <Notice tone="bad" title={`All replicas are down for ${plural(unheld, 'slot')}`}>
        Start the data nodes that are down. Until then, the instances of these slots may be incomplete.
      </Notice>
    );
  }
  if (degraded === 0) return null;
  return (
    <Notice tone="warn" title={`A replica is down for ${plural(degraded, 'slot')}`}>
      The other replicas serve these slots, so registration and discovery continue.
    </Notice>
  );
}

function Nodes({ slots }: { slots: Report }) {
  return (
    <Table
      label="Slots by node"
      rows={slots.nodes}
      rowKey={(node) => node.id}
      columns={[
        { header: 'Node', cell: (node) => <Text>{labelOf(node)}</Text> },
        { header: 'State', cell: (node) => <Badge tone={TONES[node.state]}>{node.state}</Badge> },
        { header: 'Zone', cell: (node) => <Text>{node.zone ?? '–'}</Text>, wide: true },
        { header: 'Capacity', cell: (node) => known(node.capacity), align: 'right', wide: true },
        {
          header: 'Holds',
          cell: (node) => (
            <div className="cluster-meter">
              {count(node.holds)}
              <Meter value={node.holds} max={slots.total} label="Slots held" />
            </div>
          ),
        },
        { header: 'Leads', cell: (node) => count(node.leads), align: 'right', wide: true },
        { header: 'Receiving', cell: (node) => count(node.joining), align: 'right' },
        { header: 'Instances', cell: (node) => known(node.instances), align: 'right', wide: true },
        { header: 'Sessions', cell: (node) => known(node.sessions), align: 'right', wide: true },
      ]}
    />
  );
}

function Moves({ slots: { nodes, moves, unsettled } }: { slots: Report }) {
  const labels = new Map(nodes.map((node) => [node.id, labelOf(node)]));
  const names = (ids: string[]) =>
    ids
      .map((id) => labels.get(id) ?? id)
      .sort()
      .join(', ');
  const groups = new Map<string, { from: string; to: string; slots: number[] }>();
  for (const move of moves) {
    const [from, to] = [names(move.holders), names(move.joining)];
    const key = JSON.stringify([to, from]);
    groups.set(key, { from, to, slots: [...(groups.get(key)?.slots ?? []), move.slot] });
  }
  const numbers = (slots: number[]) => slots.slice(0, MAX_NAMED).join(', ') + (slots.length > MAX_NAMED ? ', …' : '');
  const description = `${count(moves.length)} being copied, ${count(unsettled - moves.length)} waiting. Moves need a quorum and running data nodes.`;
  return (
    <Card title="Moves" description={description} flush>
      {moves.length > 0 && (
        <Table
          label="Moves"
          rows={[...groups].sort(([a], [b]) => a.localeCompare(b))}
          rowKey={([key]) => key}
          columns={[
            { header: 'Copied to', cell: ([, group]) => <Text>{group.to}</Text> },
            { header: 'Held by', cell: ([, group]) => <Text>{group.from}</Text> },
            { header: 'Slots', cell: ([, group]) => count(group.slots.length), align: 'right' },
            {
              header: 'Numbers',
              cell: ([, group]) => <span className="muted">{numbers(group.slots)}</span>,
              wide: true,
            },
          ]}
        />
      )}
    </Card>
  );
}
