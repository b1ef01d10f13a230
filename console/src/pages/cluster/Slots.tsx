// The registry's slots: each node's share, and the moves in progress.

import { type Schema, useLive } from '../../api';
import { count, plural } from '../../lib/format';
import { Badge, Card, Loaded, Meter, Notice, Table, Text, type Tone } from '../../ui';
import { labelOf } from './members';

type Report = Schema<'SlotReport'>;

const TONES: Record<Schema<'SlotNodeState'>, Tone> = { up: 'ok', down: 'bad', draining: 'warn', drained: 'neutral' };
const MAX_MOVES = 16;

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
      <Notice tone="bad" title={`All holders of ${plural(unheld, 'slot')} are down`}>
        Start the data nodes that are down. Until then, the instances of these slots may be incomplete.
      </Notice>
    );
  }
  if (degraded === 0) return null;
  return (
    <Notice tone="warn" title={`A holder of ${plural(degraded, 'slot')} is down`}>
      The other holders serve these slots, so registration and discovery continue.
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
  const names = (ids: string[]) => <Text>{ids.map((id) => labels.get(id) ?? id).join(', ')}</Text>;
  const shown = moves.length > MAX_MOVES ? ` The first ${MAX_MOVES} are shown.` : '';
  const description = `${count(moves.length)} being copied, ${count(unsettled - moves.length)} waiting. Moves need a quorum and running data nodes.${shown}`;
  return (
    <Card title="Moves" description={description} flush>
      {moves.length > 0 && (
        <Table
          label="Moves"
          rows={moves.slice(0, MAX_MOVES)}
          rowKey={(move) => String(move.slot)}
          columns={[
            { header: 'Slot', cell: (move) => move.slot },
            { header: 'Held by', cell: (move) => names(move.holders) },
            { header: 'Being copied to', cell: (move) => names(move.joining) },
          ]}
        />
      )}
    </Card>
  );
}
