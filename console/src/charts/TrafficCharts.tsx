// The rate, unsuccessful calls and latency of one service, as charts and as a table.

import { lazy, Suspense, useMemo, useState } from 'react';
import { type Schema, useLive } from '../api';
import { dateTime, plural } from '../lib/format';
import { Empty, Loaded, Table } from '../ui';
import { PartialNote, PeriodPicker, usePeriod } from './period';
import { CHARTS, type Chart, type Figures, type Sample, samplesOf, shownValue } from './samples';
import './charts.css';

const Plot = lazy(() => import('./Plot'));

export function TrafficCharts({ namespace, service }: { namespace: string; service: string }) {
  const [period, setPeriod] = usePeriod('5m');
  const traffic = useLive('/v1/traffic/{service}', {
    path: { service },
    query: { namespace, window: period, series: true },
  });
  return (
    <div className="stack">
      <div className="spread">
        <span className="muted small">As reported by the callers' SDKs</span>
        <PeriodPicker value={period} onChange={setPeriod} />
      </div>
      <Loaded query={traffic}>{(data) => <Charts traffic={data} period={period} />}</Loaded>
    </div>
  );
}

function Charts({ traffic, period }: { traffic: Schema<'Traffic'>; period: string }) {
  const [pointedMs, setPointedMs] = useState<number>();
  const [showsTable, setShowsTable] = useState(false);
  const service = traffic.services[0];
  const total = service?.rows[0];
  const samples = useMemo(
    () =>
      service && total?.series ? samplesOf(total.series, service.from_ms, service.to_ms, traffic.interval_ms) : [],
    [service, total, traffic.interval_ms],
  );
  if (!service || !total || samples.length === 0) {
    return (
      <Empty title={`No calls in the last ${period}`}>
        Charts appear when a program picks this service's instances with an SDK and reports the outcomes.
      </Empty>
    );
  }
  const pointed = samples.find(({ ms }) => ms === pointedMs);
  return (
    <div className="stack">
      <div className="charts">
        {CHARTS.map((chart) => (
          <figure key={chart.title} className="chart" aria-label={chart.title}>
            <figcaption>
              <div className="spread">
                <strong>{chart.title}</strong>
                <span className="muted small">{pointed ? dateTime(pointed.ms) : `over ${period}`}</span>
              </div>
              <Legend chart={chart} figures={pointed?.figures ?? total} />
            </figcaption>
            <div className="chart-plot" role="img" aria-label={summary(chart, samples)}>
              <Suspense>
                <Plot chart={chart} samples={samples} onPoint={setPointedMs} />
              </Suspense>
            </div>
          </figure>
        ))}
      </div>
      <PartialNote reasons={traffic.partial} />
      {service.untrusted_calls > 0 && (
        <p className="muted small">
          Ejection and rollouts ignore {plural(service.untrusted_calls, 'call')} of these: the reporting user may
          register neither this service nor the caller, or the policy excludes the caller.
        </p>
      )}
      <details onToggle={(event) => setShowsTable(event.currentTarget.open)}>
        <summary className="small">Show as a table</summary>
        {showsTable && <SampleTable samples={samples} />}
      </details>
    </div>
  );
}

function Legend({ chart, figures }: { chart: Chart; figures: Figures }) {
  return (
    <div className="chart-legend small">
      {chart.lines.map((line) => (
        <span key={line.label} className="nowrap">
          <svg width="14" height="8" aria-hidden="true">
            <path d="M0 4h14" stroke={`var(${line.color})`} strokeWidth="2" strokeDasharray={line.dash?.join(' ')} />
          </svg>{' '}
          <span className="muted">{line.label}</span> <span className="num">{shownValue(chart, line, figures)}</span>
        </span>
      ))}
    </div>
  );
}

/** What a sighted user sees in the lines: their ranges and their latest values. */
function summary(chart: Chart, samples: Sample[]): string {
  const sentences = chart.lines.map(({ label, value }) => {
    const values = samples.flatMap(({ figures }) => value(figures) ?? []);
    if (values.length === 0) return `${label}: no data.`;
    const [least, most, last] = [Math.min(...values), Math.max(...values), values.at(-1) ?? 0].map(chart.format);
    return `${label}: between ${least} and ${most}, last ${last}.`;
  });
  return sentences.join(' ');
}

function SampleTable({ samples }: { samples: Sample[] }) {
  const figures = CHARTS.flatMap((chart) =>
    chart.lines.map((line) => ({
      header: line.label,
      align: 'right' as const,
      cell: (sample: Sample) => shownValue(chart, line, sample.figures),
    })),
  );
  return (
    <Table
      label="Traffic over time"
      rows={samples.toReversed()}
      rowKey={({ ms }) => String(ms)}
      columns={[{ header: 'Until', cell: ({ ms }) => <span className="nowrap">{dateTime(ms)}</span> }, ...figures]}
    />
  );
}
