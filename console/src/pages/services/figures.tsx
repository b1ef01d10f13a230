// The table columns for rate, errors and latency.

import type { Schema } from '../../api';
import { duration, percent, rate } from '../../lib/format';
import { FAILING_RATIO } from '../../lib/health';
import { type Column, Icon } from '../../ui';

type Figures = Schema<'TrafficFigures'>;

export const isFailing = (errorRatio = 0): boolean => errorRatio >= FAILING_RATIO;

export const NONE = <span className="muted">–</span>;

function Ratio({ value }: { value: number | null | undefined }) {
  if (value == null) return NONE;
  if (!isFailing(value)) return percent(value);
  return (
    <span className="tone-bad nowrap services-ratio">
      <Icon name="warn" />
      {percent(value)}
    </span>
  );
}

/** Rate, errors and p99. With `wide`, none of them shows on a phone. */
export function figureColumns<Row>(of: (row: Row) => Figures | undefined, wide = false): Column<Row>[] {
  const column = (header: string, cell: Column<Figures>['cell'], isWide: boolean): Column<Row> => ({
    header,
    align: 'right',
    wide: isWide,
    cell: (row) => {
      const figures = of(row);
      return figures?.calls ? cell(figures) : NONE;
    },
  });
  return [
    column('Rate', (figures) => rate(figures.rate), wide),
    column('Errors', (figures) => <Ratio value={figures.error_ratio} />, wide),
    column('p99', ({ p99_ms }) => (p99_ms == null ? NONE : duration(p99_ms)), true),
  ];
}
