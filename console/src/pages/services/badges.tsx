// The words and tones of a service's health and an instance's state.

import type { Schema } from '../../api';
import { Badge, type Tone, toneOf } from '../../ui';

export const HEALTH: Record<Schema<'ServiceHealth'>, [string, Tone]> = {
  healthy: ['Healthy', 'ok'],
  degraded: ['Degraded', 'warn'],
  down: ['Down', 'bad'],
  empty: ['No instances', 'neutral'],
  remote: ['In other regions', 'info'],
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

const UP_BUT: Record<Schema<'CallProblem'>, [string, Tone]> = {
  failing: ['Up, but failing', 'bad'],
  unsuccessful: ['Up, but calls do not succeed', 'bad'],
  refused: ['Up, but refusing', 'warn'],
  declining: ['Up, but fewer calls succeed', 'bad'],
};

/** By the code of a degraded service's first problem. */
const DEGRADED: Record<string, string> = {
  no_callable_instance: 'Up, but unreachable',
  route_without_instances: 'Up, but unreachable',
  calls_failing: 'Up, but failing',
  calls_refused: 'Up, but refusing',
  alert_firing: 'Up, but alerting',
};

interface HealthProps {
  health: Schema<'ServiceHealth'>;
  problems: Schema<'ServiceProblem'>[];
  instances: number;
}

export function HealthBadge({ health, problems: [worst], instances }: HealthProps) {
  const [label, tone] = HEALTH[health];
  const cause = health === 'degraded' && instances > 0 && DEGRADED[worst?.code ?? ''];
  return <Badge tone={worst ? toneOf(worst) : tone}>{cause || label}</Badge>;
}

export function StateBadge({ instance: { state, traffic } }: { instance: Schema<'InventoryInstance'> }) {
  const [label, tone] = state === 'up' && traffic?.problem ? UP_BUT[traffic.problem] : STATES[state];
  return <Badge tone={tone}>{label}</Badge>;
}
