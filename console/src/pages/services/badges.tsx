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

interface HealthProps {
  health: Schema<'ServiceHealth'>;
  errors?: number;
  alerts?: readonly unknown[];
}

/** Health comes from the states of the instances, so a healthy service can still fail its calls or have an alert. */
export function HealthBadge({ health, errors, alerts = [] }: HealthProps) {
  if (health === 'healthy' && isFailing(errors)) return <Badge tone="bad">Up, but failing</Badge>;
  if (health === 'healthy' && alerts.length > 0) return <Badge tone="bad">Up, but alerting</Badge>;
  const [label, tone] = HEALTH[health];
  return <Badge tone={tone}>{label}</Badge>;
}

export function StateBadge({ state }: { state: Schema<'InstanceState'> }) {
  const [label, tone] = STATES[state];
  return <Badge tone={tone}>{label}</Badge>;
}
