// Permissions on keys and on services, as one list in words.

import type { ReactNode } from 'react';
import type { Schema } from '../../api';
import { toBytes } from '../../lib/anyBytes';
import { Button, Table, Tag, Text } from '../../ui';
import { Name } from '../keys/paths';

export type Permission = Schema<'KeyPermission'> | Schema<'ServicesPermission'>;

const UNBOUNDED = '\0';
const DOCUMENT_RIGHTS = ['read_config', 'write_config', 'secrets'];

export const permissionsOf = (role: Pick<Schema<'RoleRights'>, 'keys' | 'services'>): Permission[] => [
  ...role.keys,
  ...role.services,
];

/** Whether the range ends right after the last key that starts with its first one. */
function isPrefix({ key, range_end }: Schema<'KeyPermission'>): boolean {
  const [start, end] = [toBytes(key), toBytes(range_end)];
  const last = end.length - 1;
  const expected = (at: number) => (start[at] ?? Number.NaN) + (at === last ? 1 : 0);
  return end.every((byte, at) => byte === expected(at)) && start.subarray(end.length).every((byte) => byte === 0xff);
}

function keyScope(permission: Schema<'KeyPermission'>): ReactNode {
  const { key, range_end } = permission;
  const first = <Name mono value={key} />;
  if (range_end === '') return <>the key {first}</>;
  if (range_end === UNBOUNDED) return key === UNBOUNDED ? 'all keys' : <>keys from {first} on</>;
  if (isPrefix(permission)) return <>keys with the prefix {first}</>;
  return (
    <>
      keys from {first} up to <Name mono value={range_end} />
    </>
  );
}

function serviceScope({ rights, namespace, service, prefix }: Schema<'ServicesPermission'>): ReactNode {
  const kinds = [...new Set(rights.map((right) => (DOCUMENT_RIGHTS.includes(right) ? 'document' : 'service')))];
  const [one, many] = [kinds.join(' and '), kinds.map((kind) => `${kind}s`).join(' and ')];
  const name = <Text mono>{service}</Text>;
  const where =
    namespace === '*' ? (
      'every namespace'
    ) : (
      <>
        the namespace <Text mono>{namespace}</Text>
      </>
    );
  if (!prefix)
    return (
      <>
        the {one} {name} in {where}
      </>
    );
  return service ? (
    <>
      {many} with the prefix {name} in {where}
    </>
  ) : (
    <>
      all {many} in {where}
    </>
  );
}

export function Scope({ of }: { of: Permission }) {
  return 'key' in of ? keyScope(of) : serviceScope(of);
}

interface Props {
  label: string;
  permissions: Permission[];
  empty: ReactNode;
  onRevoke?: (permission: Permission) => void;
}

export function PermissionTable({ label, permissions, empty, onRevoke }: Props) {
  return (
    <Table
      label={label}
      rows={permissions}
      rowKey={(one) => JSON.stringify(one)}
      empty={empty}
      columns={[
        {
          header: 'Rights',
          cell: ({ rights }) => (
            <div className="row">
              {rights.map((right) => (
                <Tag key={right}>{right}</Tag>
              ))}
            </div>
          ),
        },
        { header: 'On', cell: (one) => <Scope of={one} /> },
        !!onRevoke && {
          header: 'Actions',
          hideHeader: true,
          align: 'right',
          cell: (one) => (
            <Button small onClick={() => onRevoke(one)}>
              Revoke
            </Button>
          ),
        },
      ]}
    />
  );
}
