// Creates or changes a quota. It sends only what was edited, so it keeps another operator's change of the rest.

import { useState } from 'react';
import { api, call, useAction } from '../../api';
import { Confirm, Field, printable, Select, toast } from '../../ui';
import { ReasonField } from '../policies/signature';
import { type Entry, RESOURCES, type Resource, titleOf } from './model';

const KINDS = [
  { value: 'namespace', label: 'Namespace' },
  { value: 'user', label: 'User' },
];

type List = 'users' | 'prefixes';

export function QuotaDialog({ entry, onClose }: { entry?: Entry; onClose: () => void }) {
  const [kind, setKind] = useState(entry?.kind ?? 'namespace');
  const [edits, setEdits] = useState<Partial<Record<Resource | List | 'name', string>>>({});
  const [why, setWhy] = useState('');
  const name = entry?.name ?? edits.name?.trim() ?? '';
  const list = (id: List) => edits[id]?.split('\n').filter((line) => line.trim());
  const limits = RESOURCES.filter(({ id }) => id in edits).map(({ id }) => [id, edits[id]?.trim() || 'none']);
  const users = kind === 'namespace' ? list('users') : undefined;
  const body = { [kind]: name, ...Object.fromEntries(limits), users, prefixes: list('prefixes'), why };
  const action = useAction(() => call(api.POST('/v1/quotas', { body })), {
    onSuccess: ({ warnings }) => toast(printable([`Set the quota of ${kind} ${name}`, ...warnings].join('; '))),
  });
  const edited = (id: keyof typeof edits, stored = '') => ({
    autoCapitalize: 'off',
    spellCheck: false,
    value: edits[id] ?? stored,
    onChange: (event: { target: { value: string } }) => setEdits({ ...edits, [id]: event.target.value }),
  });
  return (
    <Confirm
      title={entry ? printable(`Quota of ${titleOf(entry)}`) : 'New quota'}
      confirm="Save"
      disabled={!name}
      action={action}
      onConfirm={() => action.mutateAsync()}
      onClose={onClose}
    >
      <p>An empty limit is no limit. Lowering one removes nothing.</p>
      {!entry && (
        <>
          <Select label="Kind" value={kind} options={KINDS} onChange={setKind} />
          <Field label="Name">
            <input {...edited('name')} />
          </Field>
        </>
      )}
      {RESOURCES.map(({ id, label, format, hint }) => (
        <Field
          key={id}
          label={label}
          hint={[hint, entry && `In use: ${format(entry.used[id] ?? 0)}.`].join(' ').trim()}
        >
          <input {...edited(id, entry?.quota?.limits[id]?.toString())} />
        </Field>
      ))}
      {kind === 'namespace' && (
        <Field label="Users" hint="One on each line. The namespace's service identities always belong to it.">
          <textarea rows={2} {...edited('users', entry?.quota?.users.join('\n'))} />
        </Field>
      )}
      <Field label="Prefixes" hint="One on each line. Without any, the keys that the users may write count.">
        <textarea rows={2} {...edited('prefixes', entry?.quota?.prefixes.join('\n'))} />
      </Field>
      <ReasonField value={why} onChange={setWhy} />
    </Confirm>
  );
}
