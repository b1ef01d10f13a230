// A dry run's counts, in words.

import type { Schema } from '../../../api';
import { count, plural } from '../../../lib/format';
import { Notice, ServiceName } from '../../../ui';

type ChangeEffect = Schema<'ChangeEffect'>;

export function Effect({ effect }: { effect: ChangeEffect }) {
  const { services, service_count, uncallable_count, callable_before, callable_after } = effect;
  const [first] = services;
  if (!first) {
    return (
      <Notice tone="warn" title="No registered instance matches">
        The change can affect only instances that register later.
      </Notice>
    );
  }
  const name = <ServiceName namespace={first.namespace} name={first.name} />;
  const unserved = uncallable_count === 1 ? name : plural(uncallable_count, 'service');
  const [subject, outcome] = sentence(effect);
  return (
    <>
      <Notice tone={callable_after < callable_before ? 'warn' : 'info'}>
        <strong>{subject}</strong> of {service_count === 1 ? name : plural(service_count, 'service')} {outcome}
        {service_count > 1 && (
          <ul className="services-affected small">
            {services.map((one) => (
              <li key={`${one.namespace}~${one.name}`}>
                <ServiceName namespace={one.namespace} name={one.name} />: from {count(one.callable_before)} to{' '}
                {count(one.callable_after)}
              </li>
            ))}
            {service_count > services.length && <li>and {count(service_count - services.length)} more</li>}
          </ul>
        )}
      </Notice>
      {uncallable_count > 0 && (
        <Notice tone="bad">
          {unserved} would have <strong>no instance left</strong> to receive calls.
        </Notice>
      )}
    </>
  );
}

/** The words before and after the names of the services. */
function sentence({ instances, matching, callable_before, callable_after }: ChangeEffect): [string, string] {
  const change = Math.abs(callable_after - callable_before);
  const some = (number: number) => `${count(number)} of ${plural(instances, 'instance')}`;
  const s = change === 1 ? 's' : '';
  const after = count(callable_after);
  if (callable_after < callable_before) return [some(change), `stop${s} receiving calls, which leaves ${after}.`];
  if (callable_after > callable_before)
    return [plural(change, 'instance'), `start${s} receiving calls, which makes ${after}.`];
  const verb = matching === 1 ? 'is' : 'are';
  return [some(matching), `${verb} affected. The number that receive calls stays ${after}.`];
}
