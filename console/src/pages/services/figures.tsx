// The table columns for rate, unsuccessful calls, overload, refusals and latency.

import type { Schema } from '../../api';
import { overload, refusals, unsuccessful } from '../../lib/calls';
import { duration, rate } from '../../lib/format';
import { isFailing } from '../../lib/health';
import { type Column, Icon } from '../../ui';

type Figures = Schema<'TrafficFigures'>;

export const NONE = <span className="muted">–</span>;

function Unsuccessful({ figures }: { figures: Figures }) {
  const share = unsuccessful(figures);
  if (!share) return NONE;
  if (!isFailing(figures)) return share;
  return (
    <span className="tone-bad nowrap services-ratio">
      <Icon name="warn" />
      {share}
    </span>
  );
}

/** Overload and refusals have a column only if a row has any. With `wide`, no column shows on a phone. */
export function figureColumns<Row>(rows: Row[], of: (row: Row) => Figures | undefined, wide = false): Column<Row>[] {
  const column = (header: string, cell: Column<Figures>['cell'], isWide: boolean): Column<Row> => ({
    header,
    align: 'right',
    wide: isWide,
    cell: (row) => {
      const figures = of(row);
      return (figures && cell(figures)) ?? NONE;
    },
  });
  const ifAny = (header: string, cell: Column<Figures>['cell']) =>
    rows.map(of).some((figures) => figures && cell(figures)) ? [column(header, cell, true)] : [];
  return [
    column('Rate', (figures) => (figures.calls ? rate(figures.rate) : NONE), wide),
    column('Unsuccessful', (figures) => <Unsuccessful figures={figures} />, wide),
    ...ifAny('Overloaded', overload),
    ...ifAny('Refused', refusals),
    column('p99', ({ p99_ms }) => (p99_ms == null ? NONE : duration(p99_ms)), true),
  ];
}
