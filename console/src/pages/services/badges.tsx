// The words and tones of a service's health and an instance's state.

import type { Schema } from '../../api';
import { Badge, type Tone } from '../../ui';
import { isFailing } from './figures';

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

/** Health comes from the states of the instances, so a healthy service can still fail its calls. */
export function HealthBadge({ health, errors }: { health: Schema<'ServiceHealth'>; errors?: number }) {
  if (health === 'healthy' && isFailing(errors)) return <Badge tone="warn">Up, but failing</Badge>;
  const [label, tone] = HEALTH[health];
  return <Badge tone={tone}>{label}</Badge>;
}

export function StateBadge({ state }: { state: Schema<'InstanceState'> }) {
  const [label, tone] = STATES[state];
  return <Badge tone={tone}>{label}</Badge>;
}
