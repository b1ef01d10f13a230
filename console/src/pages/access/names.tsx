// The addresses of users and roles.

import { href } from '../../lib/url';
import { Link } from '../../ui';
import { Name } from '../keys/paths';

/** The user that must exist while authentication is on, and the role that may do everything. */
export const ROOT = 'root';

export const userHref = (user: string) => href('/access', { user });
export const roleHref = (role: string) => href('/access', { role });

export function NameLink({ name, to }: { name: string; to: (name: string) => string }) {
  return (
    <Link href={to(name)}>
      <Name value={name} />
    </Link>
  );
}
