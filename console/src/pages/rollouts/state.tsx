// A rollout's state, as a badge.

import type { Schema } from '../../api';
import { Badge, type Tone } from '../../ui';

export type Rollout = Schema<'Rollout'>;

export const TONES: Record<Rollout['state'], Tone> = {
  running: 'info',
  paused: 'warn',
  succeeded: 'ok',
  rolled_back: 'bad',
  aborted: 'neutral',
};

export const isActive = ({ state }: Rollout): boolean => state === 'running' || state === 'paused';

export function RolloutBadge({ state }: { state: Rollout['state'] }) {
  return <Badge tone={TONES[state]}>{state.replace('_', ' ')}</Badge>;
}
