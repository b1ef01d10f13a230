// The words and tones of a service's health and an instance's state.

import type { Schema } from '../../api';
import { isFailing } from '../../lib/health';
import { Badge, capitalized, Text, type Tone } from '../../ui';

export const HEALTH: Record<Schema<'ServiceHealth'>, [string, Tone]> = {
  healthy: ['Healthy', 'ok'],
  degraded: ['Degraded', 'warn'],
  down: ['Down', 'bad'],
  empty: ['No instances', 'bad'],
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

interface HealthProps {
  health: Schema<'ServiceHealth'>;
  problems: Schema<'ServiceProblem'>[];
  traffic?: Schema<'TrafficFigures'>;
  alerts?: readonly unknown[];
}

/** Health comes from the states of the instances, so a healthy service can still fail its calls or have an alert. */
export function HealthBadge({ health, problems, traffic, alerts = [] }: HealthProps) {
  const isUp = health === 'healthy' || health === 'degraded';
  if (isUp && problems.some(({ outage }) => outage)) return <Badge tone="bad">Up, but unreachable</Badge>;
  if (health === 'remote' && isFailing(traffic)) return <Badge tone="bad">Remote, and failing</Badge>;
  if (health === 'healthy' && alerts.length > 0 && !isFailing(traffic))
    return <Badge tone="bad">Up, but alerting</Badge>;
  const [label, tone] =
    isUp && traffic?.problem
      ? UP_BUT[traffic.problem]
      : HEALTH[health === 'healthy' && problems.length > 0 ? 'degraded' : health];
  return <Badge tone={tone}>{label}</Badge>;
}

export function ProblemTexts({ problems }: Pick<HealthProps, 'problems'>) {
  return problems.map(({ code, text }) => (
    <div key={code} className="muted small">
      <Text>{capitalized(text)}</Text>
    </div>
  ));
}

export function StateBadge({ instance: { state, traffic } }: { instance: Schema<'InventoryInstance'> }) {
  const [label, tone] = state === 'up' && traffic?.problem ? UP_BUT[traffic.problem] : STATES[state];
  return <Badge tone={tone}>{label}</Badge>;
}
