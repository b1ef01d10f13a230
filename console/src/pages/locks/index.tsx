// The Locks page: all locks and elections, or the queue of one.

import { fromParams, identity } from '../../lib/anyBytes';
import { useParams } from '../../lib/url';
import { LockList } from './LockList';
import { LockPage } from './LockPage';

export default function Locks() {
  const [params] = useParams();
  const name = fromParams(params, 'name');
  return name === null ? <LockList /> : <LockPage key={identity(name)} name={name} />;
}
