// Creates or changes a quota. It sends only what was edited, so it keeps another operator's change of the rest.

import { useState } from 'react';
import { api, call, useAction, useLive, withoutFlags } from '../../api';
import { Confirm, Field, Notice, printable, Select, toast } from '../../ui';
import { pitfall } from '../keys/prefixes';
import { ReasonField } from '../policies/signature';
import { type Entry, RESOURCES, type Resource, titleOf } from './model';

const KINDS = [
  { value: 'namespace', label: 'Namespace' },
  { value: 'user', label: 'User' },
];

type List = 'users' | 'prefixes';

export function QuotaDialog({ entry: chosen, onClose }: { entry?: Entry; onClose: () => void }) {
  const [kind, setKind] = useState(chosen?.kind ?? 'namespace');
  const [edits, setEdits] = useState<Partial<Record<Resource | List | 'name', string>>>({});
  const [why, setWhy] = useState('');
  const name = chosen?.name ?? edits.name?.trim() ?? '';
  // The typed name may have a quota already, which the fields then show.
  const named = useLive('/v1/quotas', { query: { [kind]: name } }, { enabled: !chosen && !!name, keepPrevious: false });
  const entry = chosen ?? named.data?.entries.find(({ quota }) => quota);
  const list = (id: List) =>
    edits[id]
      ?.split('\n')
      .map((line) => line.trim())
      .filter(Boolean);
  const limits = RESOURCES.filter(({ id }) => id in edits).map(({ id }) => [id, edits[id]?.trim() || 'none']);
  const users = kind === 'namespace' ? list('users') : undefined;
  const body = { [kind]: name, ...Object.fromEntries(limits), users, prefixes: list('prefixes'), why };
  const action = useAction(() => call(api.POST('/v1/quotas', { body })), {
    onSuccess: ({ warnings }) =>
      toast(printable([`Set the quota of ${kind} ${name}`, ...warnings.map(withoutFlags)].join('; '))),
  });
  const edited = (id: keyof typeof edits, stored = '') => ({
    autoCapitalize: 'off',
    spellCheck: false,
    value: edits[id] ?? stored,
    onChange: (event: { target: { value: string } }) => setEdits({ ...edits, [id]: event.target.value }),
  });
  return (
    <Confirm
      title={chosen ? printable(`Quota of ${titleOf(chosen)}`) : 'New quota'}
      confirm="Save"
      disabled={!name || (!chosen && named.isPending)}
      action={action}
      onConfirm={() => action.mutateAsync()}
      onClose={onClose}
    >
      <p>An empty limit is no limit. Lowering one removes nothing.</p>
      {!chosen && (
        <>
          <Select label="Kind" value={kind} options={KINDS} onChange={setKind} />
          <Field label="Name">
            <input {...edited('name')} />
          </Field>
          {entry && <Notice>This {kind} already has a quota. The fields show it, and saving changes it.</Notice>}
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
      <Field
        label="Prefixes"
        error={list('prefixes')?.map(pitfall).find(Boolean)}
        hint="One on each line. Without any, the keys that the users may write count."
      >
        <textarea rows={2} {...edited('prefixes', entry?.quota?.prefixes.join('\n'))} />
      </Field>
      <ReasonField value={why} onChange={setWhy} />
    </Confirm>
  );
}
