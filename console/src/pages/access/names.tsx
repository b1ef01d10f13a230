// The addresses of users and roles.

import { href } from '../../lib/url';
import { Link, Text } from '../../ui';

/** The user that must exist while authentication is on, and the role that may do everything. */
export const ROOT = 'root';

export const userHref = (user: string) => href('/access', { user });
export const roleHref = (role: string) => href('/access', { role });

export function NameLink({ name, to }: { name: string; to: (name: string) => string }) {
  return (
    <Link href={to(name)}>
      <Text>{name}</Text>
    </Link>
  );
}
