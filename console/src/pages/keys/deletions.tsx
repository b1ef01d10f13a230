// The confirmations for deleting a key and a prefix. Neither deletes what the user has not seen.

import { useState } from 'react';
import { ApiError, api, call, type Schema, useAction } from '../../api';
import { type AnyBytes, asParams, identity, spelled } from '../../lib/anyBytes';
import { bytes, count, plural } from '../../lib/format';
import { Checkbox, Confirm, Field, Notice } from '../../ui';
import { Reason } from './notes';
import { Name } from './paths';

/** From this many keys on, a click is not enough. */
const MANY = 100;
const NAMED = 5;

interface KeyProps {
  name: AnyBytes;
  seen: Schema<'KeyChange'>;
  onClose: () => void;
}

export function DeleteKey({ name, seen: { mod_revision, size, lease_id }, onClose }: KeyProps) {
  const [why, setWhy] = useState('');
  const query = { ...asParams('key', name), mod_revision, why };
  const remove = useAction(() => call(api.DELETE('/v1/key', { params: { query } })), {
    success: `Deleted ${spelled(name)}`,
  });
  return (
    <Confirm title="Delete this key?" confirm="Delete" danger onConfirm={() => remove.mutateAsync()} onClose={onClose}>
      <p>
        <Name mono value={name} /> and its value of {bytes(size)} are deleted, and its watchers are notified. Until the
        next compaction, you can restore it from its history{lease_id && ', but without its lease'}.
      </p>
      <Reason value={why} onChange={setWhy} />
    </Confirm>
  );
}

interface PrefixProps {
  prefix: AnyBytes;
  page: Schema<'KeyPage'>;
  onClose: () => void;
}

export function DeletePrefix({ prefix, page, onClose }: PrefixProps) {
  const [seen, setSeen] = useState(page);
  const [includesNew, setIncludesNew] = useState(false);
  const [typed, setTyped] = useState('');
  const [why, setWhy] = useState('');
  const where = asParams('prefix', prefix);

  async function send() {
    const query = { ...where, revision: includesNew ? undefined : seen.revision, why };
    try {
      return await call(api.DELETE('/v1/keys', { params: { query } }));
    } catch (error) {
      if (error instanceof ApiError && error.code === 'conflict') {
        setSeen(await call(api.GET('/v1/keys', { params: { query: { ...where, limit: NAMED } } })));
      }
      throw error;
    }
  }

  const remove = useAction(send, { success: ({ deleted }) => `Deleted ${plural(deleted, 'key')}` });
  const named = seen.entries
    .slice(0, NAMED)
    .reduce((sum, entry) => sum + (entry.kind === 'folder' ? entry.count : 1), 0);
  const keys = plural(seen.total, 'key');
  return (
    <Confirm
      title={`Delete ${keys}?`}
      confirm={`Delete ${keys}`}
      danger
      disabled={seen.total >= MANY && typed.trim().toLowerCase() !== 'delete'}
      onConfirm={() => remove.mutateAsync()}
      onClose={onClose}
    >
      <p>
        Every key that starts with <Name mono value={prefix} /> is deleted, in all folders below it, and the locks among
        them are released. Keys can be restored only one at a time, until the next compaction.
      </p>
      {!spelled(prefix).endsWith('/') && (
        <Notice tone="warn">The prefix does not end in a slash, so it includes every longer name.</Notice>
      )}
      <ul>
        {seen.entries.slice(0, NAMED).map((entry) => (
          <li key={identity(entry.name)}>
            <Name mono value={entry.name} />{' '}
            {entry.kind === 'folder' && <span className="muted">({plural(entry.count, 'key')})</span>}
          </li>
        ))}
        {named < seen.total && <li>and {count(seen.total - named)} more</li>}
      </ul>
      {seen.total >= MANY && (
        <Field label="Type “delete” to confirm">
          <input value={typed} autoCapitalize="off" onChange={(event) => setTyped(event.target.value)} />
        </Field>
      )}
      {seen !== page && (
        <Checkbox label="Also delete keys that are added meanwhile" checked={includesNew} onChange={setIncludesNew} />
      )}
      <Reason value={why} onChange={setWhy} />
    </Confirm>
  );
}
