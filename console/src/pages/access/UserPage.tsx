// One user: the roles with their rights, and the password.

import { useState } from 'react';
import { useLive, useMe } from '../../api';
import { href } from '../../lib/url';
import { Button, Card, Empty, Loaded, Page } from '../../ui';
import { Name } from '../keys/paths';
import { NameLink, ROOT, roleHref } from './names';
import { PermissionTable, permissionsOf } from './permissions';
import { login } from './UserTable';
import { DeleteUser, GrantRole, RevokeRole, SetPassword } from './userDialogs';

/** Rights rarely change, and a user can have 100 roles. */
const ROLE_POLL_MS = 10_000;

export function UserPage({ name }: { name: string }) {
  const { auth_enabled } = useMe();
  const user = useLive('/v1/user', { query: { name } });
  const [dialog, setDialog] = useState<'password' | 'delete' | 'grant' | { revoke: string }>();
  const onClose = () => setDialog(undefined);
  const kept = auth_enabled && name === ROOT && 'The user root must keep its role while authentication is on';
  const found = user.error?.status === 404 ? undefined : user.data;
  return (
    <Page
      title={<Name value={name} />}
      crumbs={[{ label: 'Users', href: '/access' }]}
      description={found && `Login: ${login(found).toLowerCase()}`}
      actions={
        found && (
          <>
            <Button icon="audit" href={href('/audit', { user: name })}>
              Changes by this user
            </Button>
            <Button icon="trash" denied={kept} onClick={() => setDialog('delete')}>
              Delete
            </Button>
            <Button icon="keys" onClick={() => setDialog('password')}>
              Set password
            </Button>
            <Button variant="primary" icon="plus" onClick={() => setDialog('grant')}>
              Grant a role
            </Button>
          </>
        )
      }
    >
      <Loaded query={user}>
        {({ roles }) =>
          roles.length === 0 ? (
            <Card>
              <Empty icon="access" title="This user has no role">
                Grant one to give it rights on keys and services.
              </Empty>
            </Card>
          ) : (
            roles.map((role) => (
              <RoleCard
                key={role}
                name={role}
                denied={role === ROOT && kept}
                onRevoke={() => setDialog({ revoke: role })}
              />
            ))
          )
        }
      </Loaded>
      {found && dialog === 'password' && <SetPassword user={found} onClose={onClose} />}
      {found && dialog === 'delete' && <DeleteUser user={found} onClose={onClose} />}
      {found && dialog === 'grant' && <GrantRole user={found} onClose={onClose} />}
      {found && typeof dialog === 'object' && <RevokeRole user={found} role={dialog.revoke} onClose={onClose} />}
    </Page>
  );
}

function RoleCard({ name, denied, onRevoke }: { name: string; denied: string | false; onRevoke: () => void }) {
  const role = useLive('/v1/role', { query: { name } }, { interval: ROLE_POLL_MS });
  return (
    <Card
      flush
      title={
        <>
          Role <NameLink name={name} to={roleHref} />
        </>
      }
      actions={
        <Button small denied={denied} onClick={onRevoke}>
          Revoke role
        </Button>
      }
    >
      <Loaded query={role}>
        {(found) => (
          <PermissionTable
            label={`Rights of ${name}`}
            permissions={name === ROOT ? [] : permissionsOf(found)}
            empty={<Empty title={name === ROOT ? 'This role may do everything' : 'This role has no rights'} />}
          />
        )}
      </Loaded>
    </Card>
  );
}
