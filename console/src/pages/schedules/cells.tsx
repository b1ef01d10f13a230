// Parts of a job that the list and its page both show.

import type { Schema } from '../../api';
import { count } from '../../lib/format';
import { Badge, Text, Time, type Tone } from '../../ui';

type Props = { job: Schema<'Job'> };

const TONES: Record<string, Tone> = {
  running: 'info',
  succeeded: 'ok',
  failed: 'bad',
  interrupted: 'warn',
  unfinished: 'warn',
};

export function Outcome({ run: { outcome } }: { run: Schema<'JobRun'> }) {
  return <Badge tone={TONES[outcome] ?? 'neutral'}>{outcome}</Badge>;
}

export function When({ job: { schedule, zone } }: Props) {
  if (schedule === null) return <span className="muted">set by another scheduler</span>;
  return (
    <>
      <Text mono truncate>
        {schedule}
      </Text>{' '}
      <span className="muted">
        <Text truncate>{zone}</Text>
      </span>
    </>
  );
}

export function Replicas({ job: { schedule, replicas } }: Props) {
  return schedule === null ? '–' : count(replicas);
}

export function NextRun({ job: { next_at_ms } }: Props) {
  return next_at_ms === null ? '–' : <Time ms={next_at_ms} />;
}
