// The words and tones of a service's health and an instance's state.

import type { Schema } from '../../api';
import { Badge, type Tone } from '../../ui';

export const HEALTH: Record<Schema<'ServiceHealth'>, [string, Tone]> = {
  healthy: ['Healthy', 'ok'],
  degraded: ['Degraded', 'warn'],
  down: ['Down', 'bad'],
  empty: ['No instances', 'bad'],
};

export const STATES: Record<Schema<'InstanceState'>, [string, Tone]> = {
  up: ['Up', 'ok'],
  down: ['Down', 'bad'],
  suspect: ['Suspect', 'warn'],
  ejected: ['Ejected', 'warn'],
  out_of_service: ['Out of service', 'neutral'],
  zero_weight: ['Zero weight', 'neutral'],
  starting: ['Starting', 'info'],
  draining: ['Draining', 'info'],
  pending: ['Pending', 'info'],
};

export function HealthBadge({ health }: { health: Schema<'ServiceHealth'> }) {
  const [label, tone] = HEALTH[health];
  return <Badge tone={tone}>{label}</Badge>;
}

export function StateBadge({ state }: { state: Schema<'InstanceState'> }) {
  const [label, tone] = STATES[state];
  return <Badge tone={tone}>{label}</Badge>;
}
