// How many instances can take calls, and why the others cannot.

import type { Schema } from '../../api';
import { count } from '../../lib/format';
import { Stat } from '../../ui';

type Counts = Schema<'ServiceCounts'>;

export const callableText = ({ callable, instances }: Counts): string => `${count(callable)} of ${count(instances)}`;

export function capacityNotes(counts: Counts, suspects = 0): string {
  const { instances, up, zero_weight, out_of_service } = counts;
  const notes: [number, string][] = [
    [counts.lost, 'recently lost'],
    [suspects, 'missing heartbeats'],
    [instances - up - zero_weight - out_of_service, 'not up'],
    [out_of_service, 'out of service'],
    [zero_weight, 'with weight 0'],
    [counts.ejected, 'ejected'],
    [counts.unrouted, 'without a route'],
    [counts.in_lane, 'in a lane'],
    [counts.copies, instances > 0 ? 'more in other regions' : 'in other regions'],
  ];
  return notes.flatMap(([number, text]) => (number > 0 ? [`${count(number)} ${text}`] : [])).join(', ');
}

export function CapacityStat({ counts, suspects }: { counts: Counts | undefined; suspects?: number }) {
  return (
    <Stat
      label="Callable instances"
      value={counts ? callableText(counts) : '–'}
      hint={counts && capacityNotes(counts, suspects)}
      tone={counts?.callable === 0 && counts.instances > 0 ? 'bad' : counts?.lost || suspects ? 'warn' : 'neutral'}
    />
  );
}
