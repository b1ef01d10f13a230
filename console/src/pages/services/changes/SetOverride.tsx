// Takes an instance, a host or a zone out of service, or sets its weight.

import { useState } from 'react';
import { api, call } from '../../../api';
import { Field } from '../../../ui';
import { hostOf, type Instance, instancesText, scopeText, type Target } from '../model';
import { ConfirmChange } from './ConfirmChange';

const KINDS = {
  instance: ['One instance', 'Instance ID or address'],
  host: ['A host', 'Host'],
  zone: ['A zone', 'Zone'],
};

type Kind = keyof typeof KINDS;

interface Props {
  effect: 'out_of_service' | 'weight';
  instance: Instance | undefined;
  scopes: Target[];
  onClose: () => void;
}

export function SetOverride({ effect, instance, scopes: offered, onClose }: Props) {
  // The choices must not shift under an open dialog.
  const [scopes] = useState(offered);
  const [scope, setScope] = useState(0);
  const [kind, setKind] = useState<Kind>(instance ? 'instance' : 'host');
  // A copy's host and zone are those of its region.
  const region = instance?.id.match(/@region:[^@]+$/)?.[0] ?? '';
  const place = (text = '') => text && text + region;
  const own = {
    instance: instance?.id ?? '',
    host: place(hostOf(instance?.address ?? '')),
    zone: place(instance?.zone),
  };
  const [names, setNames] = useState(own);
  const [weight, setWeight] = useState(String(instance?.effective_weight ?? ''));
  const isOut = effect === 'out_of_service';
  // A name that the instance has may end with a space; one that was typed or pasted hardly should.
  const name = names[kind] === own[kind] ? own[kind] : names[kind].trim();
  const target = { ...scopes[scope], [kind]: name };
  const isWeight = /^\d+$/.test(weight) && Number(weight) <= 65_535;
  const isComplete = name !== '' && (isOut || isWeight);
  return (
    <ConfirmChange
      title={isOut ? 'Take out of service' : 'Set weight'}
      confirm={isOut ? 'Take out' : 'Set weight'}
      danger={isOut}
      isPrefilled={isOut && !!instance}
      done={`${isOut ? 'Took out' : 'Set the weight of'} ${instancesText(target)}`}
      input={isComplete ? { target, effect, value: isOut ? undefined : Number(weight) } : undefined}
      send={(body, query) => call(api.POST('/v1/overrides', { params: { query }, body }))}
      onClose={onClose}
    >
      {!isOut && (
        <Field
          label="Weight"
          hint="Relative to the other instances. With 0, an instance gets no calls."
          error={weight !== '' && !isWeight && 'Enter a whole number from 0 to 65535.'}
        >
          <input type="number" min={0} max={65535} value={weight} onChange={(event) => setWeight(event.target.value)} />
        </Field>
      )}
      <div className="services-fields">
        <Field label="Apply to">
          <select value={kind} onChange={(event) => setKind(event.target.value as Kind)}>
            {Object.entries(KINDS).map(([value, [label]]) => (
              <option key={value} value={value}>
                {label}
              </option>
            ))}
          </select>
        </Field>
        <Field label={KINDS[kind][1]}>
          <input
            autoCapitalize="off"
            spellCheck={false}
            value={names[kind]}
            onChange={(event) => setNames({ ...names, [kind]: event.target.value })}
          />
        </Field>
      </div>
      <Field label="Services" hint="The override holds until it is cleared, also for instances that register later.">
        <select value={scope} onChange={(event) => setScope(Number(event.target.value))}>
          {scopes.map((one, index) => (
            <option key={scopeText(one)} value={index}>
              {scopeText(one)}
            </option>
          ))}
        </select>
      </Field>
    </ConfirmChange>
  );
}
