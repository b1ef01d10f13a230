// The forms that create and delete a role, and that grant and revoke its permissions.

import { useState } from 'react';
import { api, call, type Schema, useAction } from '../../api';
import { plural } from '../../lib/format';
import { splitName } from '../../lib/names';
import { navigate } from '../../lib/url';
import { Checkbox, Confirm, Field, Text } from '../../ui';
import { pitfall } from '../keys/prefixes';
import { roleHref } from './names';
import { type Permission, permissionsOf, Scope } from './permissions';

export const KEY_RIGHTS = ['read', 'write'] as const;
export const SERVICE_RIGHTS = ['discover', 'register', 'operate', 'read_config', 'write_config', 'secrets'] as const;

const MEANINGS = {
  read: 'get and watch keys, and see locks',
  write: 'put and delete keys; a lock needs both rights',
  discover: 'look up instances, policies and traffic',
  register: 'register instances',
  operate: 'change overrides, persistent instances, policies and rollouts',
  read_config: 'read the configuration documents with such names',
  write_config: 'publish, approve, release and delete those documents',
  secrets: 'get and set their secrets',
};

interface Props {
  role: Schema<'RoleRights'>;
  /** The number of users who have it. */
  users: number;
  onClose: () => void;
}

function setRights({ role: name }: Schema<'RoleRights'>, body: Schema<'KeyGrant'> | Schema<'ServiceGrant'>) {
  const params = { query: { name } };
  return 'key' in body
    ? call(api.PUT('/v1/role/keys', { params, body }))
    : call(api.PUT('/v1/role/services', { params, body }));
}

/** A checkbox for each right; the first is set. */
function useRights<Right extends keyof typeof MEANINGS>(all: readonly Right[]) {
  const [rights, setChosen] = useState(all.slice(0, 1));
  const boxes = all.map((right) => (
    <Checkbox
      key={right}
      label={
        <>
          {right} <span className="muted">– {MEANINGS[right]}</span>
        </>
      }
      checked={rights.includes(right)}
      onChange={(checked) => setChosen(all.filter((one) => (one === right ? checked : rights.includes(one))))}
    />
  ));
  return [rights, boxes] as const;
}

function useText(initial = '') {
  const [value, setValue] = useState(initial);
  const input = (
    <input value={value} autoCapitalize="off" spellCheck={false} onChange={(event) => setValue(event.target.value)} />
  );
  return [value, input] as const;
}

function Effect({ users }: Pick<Props, 'users'>) {
  return <p className="muted">This adds to the role’s rights, and applies to {plural(users, 'user')} at once.</p>;
}

export function NewRole({ onClose }: Pick<Props, 'onClose'>) {
  const [typed, input] = useText();
  const name = typed.trim();
  const add = useAction(() => call(api.POST('/v1/roles', { body: { name } })), {
    success: `Created the role ${name}`,
    onSuccess: () => navigate(roleHref(name)),
  });
  return (
    <Confirm title="New role" confirm="Create" disabled={!name} onConfirm={() => add.mutateAsync()} onClose={onClose}>
      <Field label="Name">{input}</Field>
    </Confirm>
  );
}

export function DeleteRole({ role, users, onClose }: Props) {
  const remove = useAction(() => call(api.DELETE('/v1/role', { params: { query: { name: role.role } } })), {
    success: `Deleted the role ${role.role}`,
    onSuccess: () => navigate('/access?tab=roles', { replace: true }),
  });
  return (
    <Confirm title="Delete this role?" confirm="Delete" danger onConfirm={() => remove.mutateAsync()} onClose={onClose}>
      <p>
        This takes <Text>{role.role}</Text>, with {plural(permissionsOf(role).length, 'permission')}, from{' '}
        {plural(users, 'user')} at once.
      </p>
    </Confirm>
  );
}

const KEY_SCOPES = { prefix: 'Keys with a prefix', key: 'One key', range: 'A range of keys', all: 'All keys' };
const KEY_LABELS = { prefix: 'Prefix', key: 'Key', range: 'First key' };

export function GrantKeys({ role, users, onClose }: Props) {
  const [scope, setScope] = useState<keyof typeof KEY_SCOPES>('prefix');
  const [key, keyInput] = useText();
  const [end, endInput] = useText();
  const [rights, boxes] = useRights(KEY_RIGHTS);
  const range = {
    prefix: { key, prefix: true },
    key: { key },
    range: { key, range_end: end || '\0' },
    all: { key: '', prefix: true },
  }[scope];
  const grant = useAction(() => setRights(role, { rights, add: true, ...range }), { success: 'Granted' });
  return (
    <Confirm
      title="Grant rights on keys"
      confirm="Grant"
      disabled={rights.length === 0 || (scope !== 'all' && !key)}
      onConfirm={() => grant.mutateAsync()}
      onClose={onClose}
    >
      <Field label="Scope">
        <select value={scope} onChange={(event) => setScope(event.target.value as typeof scope)}>
          {Object.entries(KEY_SCOPES).map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      </Field>
      {scope !== 'all' && (
        <Field label={KEY_LABELS[scope]} error={pitfall(key)}>
          {keyInput}
        </Field>
      )}
      {scope === 'range' && (
        <Field label="End" hint="It is not part of the range. Empty for no end.">
          {endInput}
        </Field>
      )}
      {boxes}
      <Effect users={users} />
    </Confirm>
  );
}

export function GrantServices({ role, users, onClose }: Props) {
  const [namespace, namespaceInput] = useText('default');
  const [service, serviceInput] = useText();
  const [rights, boxes] = useRights(SERVICE_RIGHTS);
  const [within, name] = splitName(service.trim(), namespace.trim());
  const scope = { namespace: within, service: name };
  const grant = useAction(() => setRights(role, { rights, add: true, ...scope }), { success: 'Granted' });
  return (
    <Confirm
      title="Grant rights on services"
      confirm="Grant"
      disabled={rights.length === 0 || !name}
      onConfirm={() => grant.mutateAsync()}
      onClose={onClose}
    >
      <Field label="Namespace" hint="* is every namespace.">
        {namespaceInput}
      </Field>
      <Field label="Service" hint="NAME or NAMESPACE/NAME. A final * makes it a prefix, so * is every service.">
        {serviceInput}
      </Field>
      {boxes}
      <Effect users={users} />
    </Confirm>
  );
}

export function RevokePermission({ role, users, permission, onClose }: Props & { permission: Permission }) {
  const revoke = useAction(() => setRights(role, { ...permission, rights: [] }), { success: 'Revoked' });
  return (
    <Confirm
      title="Revoke this permission?"
      confirm="Revoke"
      danger
      onConfirm={() => revoke.mutateAsync()}
      onClose={onClose}
    >
      <p>
        This takes {permission.rights.join(' and ')} on <Scope of={permission} /> from {plural(users, 'user')} at once,
        unless another permission allows the same.
      </p>
    </Confirm>
  );
}
