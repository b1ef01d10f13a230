// All users, or all roles.

import { useState } from 'react';
import { useLive, useMe } from '../../api';
import { count } from '../../lib/format';
import { useCursor, useParam } from '../../lib/url';
import { Button, Card, Code, Empty, Loaded, Notice, Page, Pager, SearchField, Table, Tabs, Toolbar } from '../../ui';
import { StaleCopy } from '../keys/notes';
import { NameLink, ROOT, roleHref } from './names';
import { NewRole } from './roleDialogs';
import { UserTable } from './UserTable';
import { NewUser } from './userDialogs';

const TABS = [
  { id: 'users', label: 'Users' },
  { id: 'roles', label: 'Roles' },
];

export function Lists() {
  const { auth_enabled } = useMe();
  const [tab] = useParam('tab', 'users');
  const [search, setSearch] = useParam('search');
  const [isAdding, setAdding] = useState(false);
  const kind = tab === 'roles' ? 'role' : 'user';
  const New = kind === 'role' ? NewRole : NewUser;
  return (
    <Page
      title="Access"
      description="A user has roles, and a role has rights on keys and services."
      actions={
        <>
          <Button icon="audit" href="/audit">
            Audit log
          </Button>
          <Button variant="primary" icon="plus" onClick={() => setAdding(true)}>
            New {kind}
          </Button>
        </>
      }
    >
      {!auth_enabled && (
        <Notice tone="warn" title="Authentication is off">
          <div className="stack">
            <p>
              Anybody who reaches this server may do everything. Create users and roles for your programs first, since
              clients without credentials are rejected once you turn it on:
            </p>
            <Code copy>{'quorate user add root\nquorate auth enable'}</Code>
          </div>
        </Notice>
      )}
      <Tabs label="Access" tabs={TABS} value={tab} reset={['after', 'search']} />
      <Toolbar>
        <SearchField label={`Search ${kind}s`} value={search} onChange={setSearch} />
      </Toolbar>
      {kind === 'role' ? <RoleTable search={search} /> : <UserTable search={search} />}
      {isAdding && <New onClose={() => setAdding(false)} />}
    </Page>
  );
}

function RoleTable({ search }: { search: string }) {
  const cursor = useCursor();
  const roles = useLive('/v1/roles', { query: { search, after: cursor.after } });
  return (
    <Loaded query={roles}>
      {(page) => (
        <>
          <StaleCopy of={page} />
          <Card flush>
            <Table
              label="Roles"
              rows={page.roles}
              rowKey={(role) => role.name}
              empty={<Empty icon="search" title="No role matches" />}
              columns={[
                { header: 'Role', cell: (role) => <NameLink name={role.name} to={roleHref} /> },
                { header: 'Users', align: 'right', cell: (role) => count(role.users) },
                {
                  header: 'Key permissions',
                  align: 'right',
                  cell: (role) => (role.name === ROOT ? 'all' : count(role.keys)),
                },
                {
                  header: 'Service permissions',
                  align: 'right',
                  cell: (role) => (role.name === ROOT ? 'all' : count(role.services)),
                },
              ]}
            />
            <Pager cursor={cursor} next={page.next} shown={page.roles.length} total={page.total} />
          </Card>
        </>
      )}
    </Loaded>
  );
}
