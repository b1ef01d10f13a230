// The fields that several dialogs share: a change's author and reason, and the plan of a release.

import { useState } from 'react';
import { type Schema, useMe } from '../../api';
import { Checkbox, Field } from '../../ui';
import { BY } from '../policies/policy';
import { ReasonField } from '../policies/signature';

/** While authentication is off, only a name tells a draft's author from its approver. */
export function useSignature(needsName: boolean) {
  const { auth_enabled } = useMe();
  const [name, setName] = useState('');
  const [why, setWhy] = useState('');
  const fields = (
    <>
      {needsName && !auth_enabled && (
        <Field
          label="Your name"
          hint="Authentication is off. A draft's author and its approver must give different names."
        >
          <input maxLength={64} value={name} onChange={(event) => setName(event.target.value)} />
        </Field>
      )}
      <ReasonField value={why} onChange={setWhy} />
    </>
  );
  return [{ by: name.trim() || BY, why: why.trim() }, fields] as const;
}

const words = (text: string) => text.split(/[\s,%]+/).filter(Boolean);

export function usePlan() {
  const [texts, setTexts] = useState({ steps: '10, 50', hold: '2m', select: '', addresses: '' });
  const [paused, setPaused] = useState(false);
  const field = (name: keyof typeof texts, label: string, hint: string, pattern?: string) => (
    <Field label={label} hint={hint}>
      <input
        autoCapitalize="off"
        spellCheck={false}
        pattern={pattern}
        value={texts[name]}
        onChange={(event) => setTexts({ ...texts, [name]: event.target.value })}
      />
    </Field>
  );
  const plan: Schema<'ConfigPlan'> = {
    steps: words(texts.steps).map(Number),
    hold: texts.hold.trim() || undefined,
    select: texts.select.trim(),
    addresses: words(texts.addresses),
    paused,
  };
  const fields = (
    <>
      <div className="policies-fields">
        {field('steps', 'Steps', 'Percentages of the listeners; 100 follows.', '[\\d\\s,%]*')}
        {field('hold', 'Hold', 'The shortest time at each step.')}
        {field('select', 'First by selector', 'Optional, such as zone=eu-1.')}
        {field('addresses', 'First by address', 'Optional host names or addresses.')}
      </div>
      <Checkbox label="Stay at the first step until it is resumed or promoted" checked={paused} onChange={setPaused} />
    </>
  );
  return [plan, fields] as const;
}

export const MODES = {
  once: { value: 'once', label: 'At once', effect: 'All listeners get it now.' },
  steps: {
    value: 'steps',
    label: 'In steps',
    effect: 'Some listeners get it first. The server takes it back if they reject it, or do worse than the others.',
  },
  draft: { value: 'draft', label: 'As a draft', effect: 'No listener gets it until it is released.' },
} as const;
