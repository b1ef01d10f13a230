// What the table and the details both show of an instance.

import { useCan } from '../../api';
import { count, duration, percent } from '../../lib/format';
import { hrefWith } from '../../lib/url';
import { Badge, Button, printable, Tag, Text } from '../../ui';
import { NONE } from './figures';
import { denial, type Instance, type OpenChange, type ServiceKey, targetOf } from './model';

const hiding = ({ overrides }: Instance) => overrides.filter(({ effect }) => effect === 'out_of_service');

/** Why an instance does not get its share of the calls; nothing if it does. */
export function whyNotUp(instance: Instance): string | undefined {
  const { probe, probe_failure: failure, ejection, copy } = instance;
  if (copy && (instance.state === 'up' || instance.state === 'suspect')) {
    if (copy.stale) return 'The link is down; it may have changed or gone';
    return copy.drained ? 'Gets calls only if no other instance can' : 'Gets calls in a failover or a drain';
  }
  switch (instance.state) {
    case 'out_of_service': {
      const { target, user, why } = hiding(instance).at(-1) ?? {};
      const place = target?.instance ? '' : target?.host ? ` with host ${target.host}` : ` with zone ${target?.zone}`;
      return `Taken out${place}${user ? ` by ${user}` : ''}${why ? `: ${why}` : ''}`;
    }
    case 'down':
      if (!probe) return copy ? 'Unhealthy in its region' : 'Reports itself unhealthy';
      return failure?.consecutive ? `Probe failed: ${failure.output}` : 'Waiting for its probe to pass';
    case 'suspect':
      return 'Missing heartbeats; evicted unless they resume';
    case 'ejected': {
      if (!ejection) return undefined;
      const ratios = `${percent(ejection.error_ratio)} errors, against ${percent(ejection.peer_error_ratio)} at the others`;
      return `${ratios}; back in ${duration(ejection.remaining_ms)}`;
    }
    case 'pending':
      return probe ? 'Waiting for its first probe' : 'About to be registered';
    case 'starting':
      return 'Not ready for calls yet';
    case 'draining':
      return 'Finishing its calls';
    case 'zero_weight':
      return 'Up, but gets no calls';
    case 'up':
      if (instance.availability === 'in_lane') return 'Gets only the calls of its lane';
      return instance.availability === 'unrouted' ? 'No route of the policy sends calls to it' : undefined;
  }
}

/** The marks of a copy, which `Region` shows. */
const MARKS = ['quorate.origin', 'quorate.stale', 'quorate.drained'];

export const ownLabels = ({ metadata, copy }: Instance): Record<string, string> =>
  Object.fromEntries(Object.entries(metadata).filter(([key]) => !copy || !MARKS.includes(key)));

export function Region({ instance: { copy } }: { instance: Instance }) {
  if (!copy) return <span className="muted">Local</span>;
  return (
    <div className="row">
      <Text>{copy.region}</Text>
      {copy.stale && <Badge tone="warn">Stale</Badge>}
      {copy.drained && <Badge>Drained</Badge>}
    </div>
  );
}

export function Weight({ instance: { weight, effective_weight } }: { instance: Instance }) {
  return (
    <>
      {count(effective_weight)}
      {effective_weight !== weight && <div className="muted small nowrap">registered {count(weight)}</div>}
    </>
  );
}

/** With `max`, only the first labels, each on one line. */
export function Labels({ labels, max }: { labels: Record<string, string>; max?: number }) {
  const all = Object.entries(labels);
  if (all.length === 0) return NONE;
  return (
    <div className={max ? 'services-labels services-short' : 'services-labels'}>
      {all.slice(0, max).map(([key, value]) => (
        <Tag key={key}>
          <Text truncate={!!max}>{`${key}=${value}`}</Text>
        </Tag>
      ))}
      {max && all.length > max && <span className="muted small">+{all.length - max}</span>}
    </div>
  );
}

interface ActionsProps {
  service: ServiceKey;
  instance: Instance;
  open: OpenChange;
  small?: boolean;
}

export function InstanceActions({ service, instance, open, small }: ActionsProps) {
  const can = useCan();
  const denied = denial(can, targetOf(service));
  const [override, ...others] = hiding(instance);
  const named = (action: string) => ({ small, label: `${action} ${printable(instance.id)}`, children: action });
  // A copy is changed in its region. An override of a host or a zone may still hide it here.
  if (instance.copy && !override) return null;
  return (
    <>
      {!instance.copy && (
        <Button {...named('Set weight')} denied={denied} onClick={() => open({ kind: 'weight', instance })} />
      )}
      {!override ? (
        <Button {...named('Take out')} denied={denied} onClick={() => open({ kind: 'out_of_service', instance })} />
      ) : others.length === 0 ? (
        <Button
          {...named('Put back')}
          denied={denial(can, override.target)}
          onClick={() => open({ kind: 'clear', override })}
        />
      ) : (
        // Several overrides hide it, and the details list them.
        small && <Button {...named('Put back')} href={hrefWith({ instance: instance.id })} />
      )}
    </>
  );
}
