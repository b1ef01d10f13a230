// A service's problems, its firing alerts and its rollout in progress.

import { useState } from 'react';
import { type Schema, useLive } from '../../api';
import { links } from '../../lib/url';
import { Link, Notice, ProblemNotices, Text, Time } from '../../ui';
import { SilenceNote } from '../alerts/AlertSummary';
import type { Alert, SilenceTarget } from '../alerts/model';
import { SilenceButton, SilenceDialog } from '../alerts/SilenceDialog';
import { TONES } from '../rollouts/state';
import type { ServiceKey } from './model';

export function useAlerts({ namespace, name }: ServiceKey): Alert[] {
  return useLive('/v1/alerts', { query: { namespace } }).data?.alerts.filter(({ service }) => service === name) ?? [];
}

/** The list of instances already explains a service that has none, and an alert has a notice of its own. */
export function ServiceProblems({ page: { problems, health } }: { page: Schema<'InventoryInstances'> }) {
  const isShown = (code: string) => code !== 'alert_firing' && (code !== 'no_callable_instance' || health !== 'empty');
  return <ProblemNotices problems={problems.filter(({ code }) => isShown(code))} />;
}

export function RemoteNotice({ page: { counts } }: { page: Schema<'InventoryInstances'> }) {
  if (counts.instances > 0 || counts.copies === 0) return null;
  return (
    <Notice tone="info" title="No instance is registered in this region">
      Callers use the instances of other regions, unless the service's policy excludes those regions.
    </Notice>
  );
}

export function AlertNotices({ alerts }: { alerts: Alert[] }) {
  const [target, setTarget] = useState<SilenceTarget>();
  return (
    <>
      {alerts.map((alert) => (
        <Notice key={alert.name} tone={alert.silence ? 'warn' : 'bad'} title={`Alert: ${alert.name}`}>
          <Text>{alert.summary}</Text> · began <Time ms={alert.starts_at_ms} />{' '}
          {alert.silence ? <SilenceNote alert={alert} /> : <SilenceButton alert={alert} open={setTarget} />}
        </Notice>
      ))}
      {target && <SilenceDialog target={target} onClose={() => setTarget(undefined)} />}
    </>
  );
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
