// The forms that create, change and delete a user.

import { useId, useState } from 'react';
import { api, call, type Schema, useAction, useLive, useMe } from '../../api';
import { plural } from '../../lib/format';
import { navigate } from '../../lib/url';
import { Checkbox, Confirm, Field, Notice, Text } from '../../ui';
import { ROOT, userHref } from './names';

interface Props {
  user: Schema<'User'>;
  onClose: () => void;
}

/** A password that is typed twice. `value` is null until both agree. */
function usePassword() {
  const [first, setFirst] = useState('');
  const [second, setSecond] = useState('');
  const fields = (
    <>
      <Field label="Password" hint="At most 72 bytes.">
        <input
          type="password"
          autoComplete="new-password"
          value={first}
          onChange={(event) => setFirst(event.target.value)}
        />
      </Field>
      <Field label="Repeat the password" error={!first.startsWith(second) && 'The passwords differ.'}>
        <input
          type="password"
          autoComplete="new-password"
          value={second}
          onChange={(event) => setSecond(event.target.value)}
        />
      </Field>
    </>
  );
  return { fields, value: first && first === second ? first : null };
}

function IfOwn({ user, children }: { user: Schema<'User'>; children: string }) {
  return useMe().user === user.name && <Notice tone="warn">This is your own user. {children}</Notice>;
}

export function NewUser({ onClose }: Pick<Props, 'onClose'>) {
  const [typed, setTyped] = useState('');
  const [hasPassword, setHasPassword] = useState(true);
  const password = usePassword();
  const name = typed.trim();
  const add = useAction(
    () => call(api.POST('/v1/users', { body: { name, password: hasPassword ? password.value : null } })),
    {
      success: `Created the user ${name}`,
      onSuccess: () => navigate(userHref(name)),
    },
  );
  return (
    <Confirm
      title="New user"
      confirm="Create"
      disabled={!name || (hasPassword && !password.value)}
      onConfirm={() => add.mutateAsync()}
      onClose={onClose}
    >
      <Field label="Name">
        <input
          value={typed}
          autoCapitalize="off"
          autoComplete="off"
          onChange={(event) => setTyped(event.target.value)}
        />
      </Field>
      {hasPassword && password.fields}
      <Checkbox
        label="Logs in only with a client certificate"
        checked={!hasPassword}
        onChange={(checked) => setHasPassword(!checked)}
      />
    </Confirm>
  );
}

export function SetPassword({ user, onClose }: Props) {
  const { fields, value } = usePassword();
  const params = { query: { name: user.name } };
  const set = useAction((password: string) => call(api.PUT('/v1/user/password', { params, body: { password } })), {
    success: `Changed the password of ${user.name}`,
  });
  return (
    <Confirm
      title="Set the password"
      confirm="Set password"
      disabled={!value}
      onConfirm={() => value && set.mutateAsync(value)}
      onClose={onClose}
    >
      <p>
        Every client that has logged in as <Text>{user.name}</Text> with the old password is logged out.
      </p>
      <IfOwn user={user}>You have to log in again.</IfOwn>
      {fields}
    </Confirm>
  );
}

export function DeleteUser({ user, onClose }: Props) {
  const remove = useAction(() => call(api.DELETE('/v1/user', { params: { query: { name: user.name } } })), {
    success: `Deleted the user ${user.name}`,
    onSuccess: () => navigate('/access', { replace: true }),
  });
  return (
    <Confirm title="Delete this user?" confirm="Delete" danger onConfirm={() => remove.mutateAsync()} onClose={onClose}>
      <p>
        <Text>{user.name}</Text> loses {plural(user.roles.length, 'role')} and can no longer log in. Its clients are
        disconnected, so their instances and locks expire. The roles themselves stay.
      </p>
      <IfOwn user={user}>You are logged out for good.</IfOwn>
    </Confirm>
  );
}

export function GrantRole({ user, onClose }: Props) {
  const [role, setRole] = useState('');
  const list = useId();
  const matches = useLive('/v1/roles', { query: { search: role, limit: 20 } }, { interval: false });
  const grant = useAction(() => call(api.PUT('/v1/user/role', { params: { query: { name: user.name, role } } })), {
    success: `Granted the role ${role}`,
  });
  return (
    <Confirm
      title="Grant a role"
      confirm="Grant"
      disabled={!role}
      onConfirm={() => grant.mutateAsync()}
      onClose={onClose}
    >
      <Field label="Role" hint="Type to search.">
        <input
          list={list}
          value={role}
          autoCapitalize="off"
          autoComplete="off"
          onChange={(event) => setRole(event.target.value)}
        />
      </Field>
      <datalist id={list}>
        {matches.data?.roles.map(({ name }) => !user.roles.includes(name) && <option key={name} value={name} />)}
      </datalist>
      {role === ROOT && <Notice tone="warn">The role root may do everything, including managing users.</Notice>}
    </Confirm>
  );
}

export function RevokeRole({ user, role, onClose }: Props & { role: string }) {
  const revoke = useAction(() => call(api.DELETE('/v1/user/role', { params: { query: { name: user.name, role } } })), {
    success: `Revoked the role ${role}`,
  });
  const others = user.roles.filter((other) => other !== role).length;
  return (
    <Confirm title="Revoke this role?" confirm="Revoke" danger onConfirm={() => revoke.mutateAsync()} onClose={onClose}>
      <p>
        <Text>{user.name}</Text> loses the rights of <Text>{role}</Text> at once, also in its open watches and sessions,
        and keeps {others === 0 ? 'no rights' : `those of ${plural(others, 'other role')}`}.
      </p>
      {role === ROOT && <IfOwn user={user}>You cannot undo this yourself.</IfOwn>}
    </Confirm>
  );
}
