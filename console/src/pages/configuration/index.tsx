// Configuration documents: the list, or with `document` in the URL one of them.

import { useParam } from '../../lib/url';
import { DocumentList } from './DocumentList';
import { DocumentPage } from './DocumentPage';
import '../policies/policies.css';
import './configuration.css';

export default function Configuration() {
  const [namespace] = useParam('namespace', 'default');
  const [name] = useParam('document');
  if (!name) return <DocumentList />;
  return <DocumentPage key={`${namespace} ${name}`} scope={{ namespace, name }} />;
}
