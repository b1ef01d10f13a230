// The period that traffic figures cover, kept in the URL as `window`.

import { useParam } from '../lib/url';
import { Segmented } from '../ui';

const PERIODS = ['1m', '5m', '15m', '1h'];

export function usePeriod(fallback: string): [string, (period: string) => void] {
  const [period, setPeriod] = useParam('window', fallback);
  return [PERIODS.includes(period) ? period : fallback, setPeriod];
}

export function PeriodPicker({ value, onChange }: { value: string; onChange: (period: string) => void }) {
  const options = PERIODS.map((period) => ({ value: period, label: period }));
  return <Segmented label="Period" options={options} value={value} onChange={onChange} />;
}

/** The server's reasons why figures may be too low. */
export function PartialNote({ reasons }: { reasons: string[] }) {
  return reasons.length > 0 && <p className="muted small">Incomplete: {reasons.join('; ')}.</p>;
}
