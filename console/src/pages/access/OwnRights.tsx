// The roles and rights of a user who may not manage others.

import { useMe } from '../../api';
import { fromBytes } from '../../lib/anyBytes';
import { fromBase64 } from '../../lib/bytes';
import { Card, Empty, Facts, Page, Text } from '../../ui';
import { type Permission, PermissionTable } from './permissions';
import { KEY_RIGHTS, SERVICE_RIGHTS } from './roleDialogs';

export function OwnRights() {
  const { user, roles, keys, services } = useMe();
  const all: Permission[] = [
    ...keys.map((one) => ({
      rights: KEY_RIGHTS.filter((right) => one[right]),
      key: fromBytes(fromBase64(one.key_base64)),
      range_end: fromBytes(fromBase64(one.range_end_base64)),
    })),
    ...services.map((one) => ({
      rights: SERVICE_RIGHTS.filter((right) => one[right]),
      namespace: one.namespace,
      service: one.name,
      prefix: one.prefix,
    })),
  ];
  // Several roles can have the same permission.
  const distinct = [...new Map(all.map((one) => [JSON.stringify(one), one])).values()];
  return (
    <Page title="Access" description="Only a user with the role root can see and change other users and roles.">
      <Card>
        <Facts
          items={[
            ['User', <Text key="user">{user}</Text>],
            ['Roles', <Text key="roles">{roles.join(', ') || 'none'}</Text>],
          ]}
        />
      </Card>
      <Card flush title="Your rights">
        <PermissionTable
          label="Your rights"
          permissions={distinct}
          empty={
            <Empty icon="access" title="You have no rights yet">
              Ask an administrator for a role.
            </Empty>
          }
        />
      </Card>
    </Page>
  );
}
