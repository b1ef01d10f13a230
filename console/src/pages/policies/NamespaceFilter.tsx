// Narrows a list to one namespace, which is kept in the URL.

import { useLive } from '../../api';
import { useParam } from '../../lib/url';
import { Select } from '../../ui';

export function NamespaceFilter() {
  const [namespace, setNamespace] = useParam('namespace', '*');
  const known = useLive('/v1/inventory/services', { query: { namespace: '*', limit: 1 } }, { interval: false });
  const options = (known.data?.namespaces ?? []).map((value) => ({ value, label: value }));
  return (
    <Select
      label="Namespace"
      value={namespace}
      onChange={setNamespace}
      options={[{ value: '*', label: 'All namespaces' }, ...options]}
    />
  );
}
