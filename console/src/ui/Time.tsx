// A moment, relative to now.

import { dateTime, relative } from '../lib/format';
import { createStore } from '../lib/store';

const ticks = createStore(0);
setInterval(() => document.hidden || ticks.set(ticks.get() + 1), 1000);

export function Time({ ms }: { ms: number }) {
  ticks.useValue();
  const iso: string | null = new Date(ms).toJSON();
  if (!iso) return '–';
  return (
    <time className="nowrap" dateTime={iso} title={dateTime(ms)}>
      {relative(ms, Date.now())}
    </time>
  );
}
