// A service's firing alerts and its rollout in progress.

import { type Schema, useLive } from '../../api';
import { links } from '../../lib/url';
import { Link, Notice, Text, Time } from '../../ui';
import { TONES } from '../rollouts/state';
import type { ServiceKey } from './model';

type Alert = Schema<'Alert'>;

/** Polls the alerts of a namespace, or of `*`, and returns a function that picks those of one service. */
export function useAlerts(namespace: string): (service: ServiceKey) => Alert[] {
  const alerts = useLive('/v1/alerts', { query: { namespace } }).data?.alerts ?? [];
  return ({ namespace, name }) => alerts.filter((alert) => alert.namespace === namespace && alert.service === name);
}

export function AlertNotices({ alerts }: { alerts: Alert[] }) {
  return alerts.map(({ name, summary, starts_at_ms }) => (
    <Notice key={name} tone="bad" title={`Alert: ${name}`}>
      <Text>{summary}</Text> · began <Time ms={starts_at_ms} />
    </Notice>
  ));
}

export function RolloutNotice({ service: { namespace, name } }: { service: ServiceKey }) {
  const query = useLive('/v1/rollouts', { query: { namespace, active: true, search: name } });
  const rollout = query.data?.rollouts.find(({ service }) => service === name);
  if (!rollout) return null;
  const { state, step, plan, percent, reason } = rollout;
  return (
    <Notice tone={TONES[state]} title={<Link href={links.rollout(namespace, name)}>A rollout is {state}</Link>}>
      Step {step} of {plan.steps.length}: <Text>{plan.subset}</Text> gets {percent}% of the route's calls ·{' '}
      <Text>{reason}</Text>
    </Notice>
  );
}
