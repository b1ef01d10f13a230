// The diagram's edges as a table, the unhealthy ones first.

import { overload, refusals, unsuccessful, unsuccessfulRatio } from '../../lib/calls';
import { count, duration, rate } from '../../lib/format';
import { isFailing, isRefused } from '../../lib/health';
import { remoteText } from '../../lib/regions';
import { Badge, Link, ProblemTexts, Table, Text } from '../../ui';
import { Traces } from '../services/Traces';
import { type Edge, type Graph, isService, labelOf } from './edges';

function Refusals({ edge }: { edge: Edge }) {
  const amount = refusals(edge);
  if (!amount) return '–';
  const kinds = [edge.denied > 0 && 'denied', edge.limited > 0 && 'limited'];
  const text = `${amount} ${kinds.filter(Boolean).join(' or ')}`.trim();
  return isRefused(edge) ? <Badge tone="warn">{text}</Badge> : text;
}

function Unsuccessful({ edge }: { edge: Edge }) {
  const share = unsuccessful(edge) ?? '–';
  return isFailing(edge) ? <Badge tone="bad">{share}</Badge> : share;
}

/** Coarse, so that rows do not change places at every refresh. */
const rank = (edge: Edge): number =>
  isFailing(edge) || isRefused(edge) ? 3 : Math.sign(edge.calls) + Math.sign(unsuccessfulRatio(edge) ?? 0);

export function EdgeTable({
  graph: { edges, problems, remote },
  linkTo,
}: {
  graph: Graph;
  linkTo: (node: string) => string;
}) {
  const name = (node: string) =>
    isService(node) ? (
      <Link href={linkTo(node)}>
        <Text>{node}</Text>
      </Link>
    ) : (
      <span className="muted">{labelOf(node)}</span>
    );
  return (
    <Table
      label="Edges"
      rows={edges.toSorted((a, b) => rank(b) - rank(a))}
      rowKey={({ id }) => id}
      columns={[
        {
          header: 'Caller → service',
          cell: ({ from, service }) => (
            <>
              <span className="graph-end">{name(from)}</span> <span className="graph-end">→ {name(service)}</span>
              <ProblemTexts problems={problems.get(service) ?? []} />
            </>
          ),
        },
        { header: 'Rate', align: 'right', cell: (edge) => rate(edge.rate) },
        { header: 'Unsuccessful', align: 'right', cell: (edge) => <Unsuccessful edge={edge} /> },
        edges.some(overload) && { header: 'Overloaded', align: 'right', cell: (edge) => overload(edge) ?? '–' },
        edges.some(refusals) && {
          header: 'Refused',
          align: 'right',
          cell: (edge) => <Refusals edge={edge} />,
        },
        remote.size > 0 && {
          header: "Service's calls to other regions",
          cell: ({ service }) => remoteText(remote.get(service) ?? []) || '–',
        },
        edges.some(({ traces }) => traces) && { header: 'Traces', cell: ({ traces }) => <Traces traces={traces} /> },
        { header: 'p99', align: 'right', wide: true, cell: ({ p99_ms }) => (p99_ms ? duration(p99_ms) : '–') },
        { header: 'Subscribers', align: 'right', wide: true, cell: ({ subscribers }) => count(subscribers) },
      ]}
    />
  );
}
