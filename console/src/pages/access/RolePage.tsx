// One role: its permissions, and the users who have it.

import { useState } from 'react';
import { useLive } from '../../api';
import { plural } from '../../lib/format';
import { Button, Card, Empty, Loaded, Page } from '../../ui';
import { Name } from '../keys/paths';
import { ROOT } from './names';
import { type Permission, PermissionTable, permissionsOf } from './permissions';
import { DeleteRole, GrantKeys, GrantServices, RevokePermission } from './roleDialogs';
import { UserTable } from './UserTable';

export function RolePage({ name }: { name: string }) {
  const role = useLive('/v1/role', { query: { name } });
  const users = useLive('/v1/users', { query: { role: name, limit: 1 } }).data?.total;
  const [dialog, setDialog] = useState<'keys' | 'services' | 'delete' | Permission>();
  const found = role.error?.status === 404 ? undefined : role.data;
  const shared = found && users !== undefined && { role: found, users, onClose: () => setDialog(undefined) };
  const grant = (kind: 'keys' | 'services') => (
    <Button small icon="plus" onClick={() => setDialog(kind)}>
      Grant on {kind}
    </Button>
  );
  return (
    <Page
      title={<Name value={name} />}
      crumbs={[{ label: 'Roles', href: '/access?tab=roles' }]}
      description={shared && `Role of ${plural(shared.users, 'user')}`}
      actions={
        found &&
        name !== ROOT && (
          <Button icon="trash" onClick={() => setDialog('delete')}>
            Delete
          </Button>
        )
      }
    >
      <Loaded query={role}>
        {(data) => (
          <>
            {name === ROOT ? (
              <Card>This role may do everything, including managing users, roles and the cluster.</Card>
            ) : (
              <Card
                flush
                title="Permissions"
                actions={
                  <>
                    {grant('keys')}
                    {grant('services')}
                  </>
                }
              >
                <PermissionTable
                  label="Permissions"
                  permissions={permissionsOf(data)}
                  onRevoke={setDialog}
                  empty={
                    <Empty icon="access" title="This role has no rights">
                      Grant some on keys or on services.
                    </Empty>
                  }
                />
              </Card>
            )}
            <UserTable role={name} />
          </>
        )}
      </Loaded>
      {shared && dialog === 'keys' && <GrantKeys {...shared} />}
      {shared && dialog === 'services' && <GrantServices {...shared} />}
      {shared && dialog === 'delete' && <DeleteRole {...shared} />}
      {shared && typeof dialog === 'object' && <RevokePermission {...shared} permission={dialog} />}
    </Page>
  );
}
