// The table columns for rate, errors, overload, refusals and latency.

import type { Schema } from '../../api';
import { overload, refusals } from '../../lib/calls';
import { duration, percent, rate } from '../../lib/format';
import { FAILING_RATIO } from '../../lib/health';
import { type Column, Icon } from '../../ui';

type Figures = Schema<'TrafficFigures'>;

export const isFailing = (errorRatio = 0): boolean => errorRatio >= FAILING_RATIO;

export const NONE = <span className="muted">–</span>;

function Errors({ figures }: { figures: Figures }) {
  const value = figures.shares.errors;
  if (value == null) return NONE;
  if (!isFailing(figures.error_ratio)) return percent(value);
  return (
    <span className="tone-bad nowrap services-ratio">
      <Icon name="warn" />
      {percent(value)}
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
    column('Errors', (figures) => <Errors figures={figures} />, wide),
    ...ifAny('Overloaded', overload),
    ...ifAny('Refused', refusals),
    column('p99', ({ p99_ms }) => (p99_ms == null ? NONE : duration(p99_ms)), true),
  ];
}
