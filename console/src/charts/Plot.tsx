// A time series drawn by uPlot. The cursor is shared by all plots of the page.

import { useEffect, useEffectEvent, useRef } from 'react';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { useTheme } from '../lib/theme';
import type { Chart, Sample } from './samples';

const HEIGHT = 150;

interface Props {
  chart: Chart;
  samples: Sample[];
  /** Gets the time of the sample under the cursor. */
  onPoint: (ms: number | undefined) => void;
}

function options(host: HTMLElement, chart: Chart, onPoint: Props['onPoint']): uPlot.Options {
  const style = getComputedStyle(host);
  const token = (name: string) => style.getPropertyValue(name);
  const axis = { stroke: token('--muted'), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  const clock = (ms: number, step: number) =>
    new Date(ms).toLocaleTimeString([], { timeStyle: step < 60_000 ? 'medium' : 'short', hourCycle: 'h23' });
  return {
    width: host.clientWidth,
    height: HEIGHT,
    ms: 1,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'traffic' } },
    scales: { y: { range: (_plot, _min, max) => [0, Math.max(max * 1.1, chart.leastMax)] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 80,
        grid: { show: false },
        incrs: [1, 2, 5, 10, 30, 60, 120, 300, 600, 900, 1800, 3600].map((seconds) => seconds * 1000),
        values: (_plot, ticks, _axis, _space, step) => ticks.map((ms) => clock(ms, step)),
      },
      {
        ...axis,
        size: 58,
        grid: { stroke: token('--border'), width: 1 },
        values: (_plot, ticks) => ticks.map(chart.format),
      },
    ],
    series: [
      {},
      ...chart.lines.map(({ color, dash }) => ({
        stroke: token(color),
        width: 1.5,
        dash,
        // A value between two gaps has no line, and needs a dot.
        points: { show: false, size: 4, filter: isolated },
      })),
    ],
    hooks: { setCursor: [({ cursor, data }) => onPoint(data[0][cursor.idx ?? -1])] },
  };
}

function isolated(plot: uPlot, series: number): number[] {
  const values = plot.data[series] ?? [];
  const has = (index: number) => typeof values[index] === 'number';
  return Array.from(values, (_, index) => index).filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}

function columns(chart: Chart, samples: Sample[]): uPlot.AlignedData {
  return [
    samples.map(({ ms }) => ms),
    ...chart.lines.map((line) => samples.map(({ figures }) => line.value(figures) ?? null)),
  ];
}

export default function Plot({ chart, samples, onPoint }: Props) {
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const theme = useTheme();
  const initial = useEffectEvent(() => columns(chart, samples));

  // A canvas does not follow the tokens by itself, so a new theme makes a new plot.
  useEffect(() => {
    const element = host.current;
    if (!element) return;
    const created = new uPlot(options(element, chart, onPoint), initial(), element);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = created;
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [chart, onPoint, theme]);

  useEffect(() => plot.current?.setData(columns(chart, samples)), [chart, samples]);

  return <div ref={host} />;
}
