// The three charts of a service's traffic, and their samples.

import type { Schema } from '../api';
import { unsuccessfulRatio } from '../lib/calls';
import { duration, percent, rate } from '../lib/format';

export type Figures = Pick<
  Schema<'TrafficPoint'>,
  'calls' | 'rate' | 'errors' | 'success_ratio' | 'refusal_rate' | 'p50_ms' | 'p90_ms' | 'p99_ms'
>;

export interface Sample {
  /** The end of the sample's period. */
  ms: number;
  figures: Figures;
}

export interface Line {
  label: string;
  /** A token. */
  color: string;
  dash?: number[];
  value: (figures: Figures) => number | null | undefined;
}

export interface Chart {
  title: string;
  format: (value: number) => string;
  /** The axis goes at least this far, so that a flat zero has a scale. */
  leastMax: number;
  lines: Line[];
}

export const CHARTS: Chart[] = [
  {
    title: 'Rate',
    format: rate,
    leastMax: 1,
    lines: [
      { label: 'Calls', color: '--series-1', value: (one) => one.rate },
      { label: 'Refused', color: '--warn', dash: [6, 4], value: (one) => one.refusal_rate },
    ],
  },
  {
    title: 'Unsuccessful calls',
    format: percent,
    leastMax: 0.01,
    lines: [
      { label: 'Unsuccessful', color: '--warn', value: unsuccessfulRatio },
      {
        label: 'Of which errors',
        color: '--bad',
        dash: [6, 4],
        value: (one) => (one.calls > 0 ? one.errors / one.calls : null),
      },
    ],
  },
  {
    title: 'Latency',
    format: duration,
    leastMax: 1,
    lines: [
      { label: 'p50', color: '--series-1', value: (one) => one.p50_ms },
      { label: 'p90', color: '--series-2', dash: [6, 4], value: (one) => one.p90_ms },
      { label: 'p99', color: '--series-3', dash: [2, 3], value: (one) => one.p99_ms },
    ],
  },
];

const IDLE: Figures = { calls: 0, rate: 0, errors: 0, refusal_rate: 0 };

/** The server leaves out periods without calls. They become zeros, so that no line is drawn across an outage. */
export function samplesOf(
  points: Schema<'TrafficPoint'>[],
  fromMs: number,
  toMs: number,
  intervalMs: number,
): Sample[] {
  const samples: Sample[] = [];
  let end = fromMs;
  const idleUntil = (ms: number) => {
    if (ms - end > intervalMs) samples.push({ ms: end + intervalMs, figures: IDLE });
    if (ms > end) samples.push({ ms, figures: IDLE });
  };
  for (const point of points) {
    idleUntil(point.from_ms);
    samples.push({ ms: point.to_ms, figures: point });
    end = point.to_ms;
  }
  idleUntil(toMs);
  return samples;
}

export function shownValue(chart: Chart, line: Line, figures: Figures): string {
  const value = line.value(figures);
  return typeof value === 'number' ? chart.format(value) : '–';
}
