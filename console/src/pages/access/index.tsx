// The Access page: users and roles for root, and their own rights for everybody else.

import { useMe } from '../../api';
import { useParams } from '../../lib/url';
import { Lists } from './Lists';
import { OwnRights } from './OwnRights';
import { RolePage } from './RolePage';
import { UserPage } from './UserPage';

export default function Access() {
  const { root } = useMe();
  const [params] = useParams();
  const [user, role] = [params.get('user'), params.get('role')];
  if (!root) return <OwnRights />;
  if (user) return <UserPage key={user} name={user} />;
  return role ? <RolePage key={role} name={role} /> : <Lists />;
}
