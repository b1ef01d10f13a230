// The Keys page: a folder, one key, or the form for a new key, depending on the URL.

import { fromParams, identity } from '../../lib/anyBytes';
import { useParams } from '../../lib/url';
import { Folder } from './Folder';
import { KeyPage } from './KeyPage';
import { NewKey } from './NewKey';
import './keys.css';

export default function Keys() {
  const [params] = useParams();
  const name = fromParams(params, 'key');
  const prefix = fromParams(params, 'prefix') ?? '';
  if (name) return <KeyPage key={identity(name)} name={name} />;
  return params.has('new') ? <NewKey prefix={prefix} /> : <Folder prefix={prefix} />;
}
