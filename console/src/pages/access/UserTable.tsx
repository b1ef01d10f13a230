// The users who match a search, or who have a role.

import { type Schema, useLive } from '../../api';
import { useCursor } from '../../lib/url';
import { Card, Empty, Loaded, Pager, Table } from '../../ui';
import { StaleCopy } from '../keys/notes';
import { NameLink, roleHref, userHref } from './names';

export function login({ external, has_password }: Schema<'User'>): string {
  if (external?.kind === 'group') return 'None: a group of the identity provider';
  if (external?.kind === 'person') return 'Single sign-on';
  if (external?.kind === 'service_account') return `Service account ${external.account}`;
  return has_password ? 'Password or certificate' : 'Certificate only';
}

function NoUsers({ search, role }: { search?: string; role?: string }) {
  if (search) return <Empty icon="search" title="No user matches" />;
  if (role) return <Empty title="Nobody has this role">Grant it on a user’s page.</Empty>;
  return (
    <Empty icon="access" title="No users yet">
      Create one for each person and each program, and give it a role.
    </Empty>
  );
}

export function UserTable({ search, role }: { search?: string; role?: string }) {
  const cursor = useCursor();
  const users = useLive('/v1/users', { query: { search, role, after: cursor.after } });
  return (
    <Loaded query={users}>
      {(page) => (
        <>
          <StaleCopy of={page} />
          <Card flush title={role && 'Users with this role'}>
            <Table
              label="Users"
              rows={page.users}
              rowKey={(user) => user.name}
              empty={<NoUsers search={search} role={role} />}
              columns={[
                { header: 'User', cell: (user) => <NameLink name={user.name} to={userHref} /> },
                {
                  header: 'Roles',
                  cell: ({ roles }) => (
                    <div className="row">
                      {roles.map((name) => (
                        <span key={name} className="tag">
                          <NameLink name={name} to={roleHref} />
                        </span>
                      ))}
                      {roles.length === 0 && <span className="muted">none</span>}
                    </div>
                  ),
                },
                { header: 'Login', wide: true, cell: login },
              ]}
            />
            <Pager cursor={cursor} next={page.next} shown={page.users.length} total={page.total} />
          </Card>
        </>
      )}
    </Loaded>
  );
}
