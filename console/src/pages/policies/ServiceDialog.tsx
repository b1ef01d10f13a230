// Lets the user name a service, which need not be registered yet, and opens its page.

import { useId, useState } from 'react';
import { useLive } from '../../api';
import { qualifiedName, splitName } from '../../lib/names';
import { navigate } from '../../lib/url';
import { Confirm, Field } from '../../ui';

interface Props {
  title: string;
  hint: string;
  link: (namespace: string, service: string) => string;
  onClose: () => void;
}

export function ServiceDialog({ title, hint, link, onClose }: Props) {
  const list = useId();
  const [name, setName] = useState('');
  const known = useLive(
    '/v1/inventory/services',
    { query: { namespace: '*', search: name.trim(), limit: 20 } },
    { interval: false },
  );
  return (
    <Confirm
      title={title}
      confirm="Continue"
      onConfirm={() => navigate(link(...splitName(name.trim())))}
      onClose={onClose}
    >
      <Field label="Service" hint={hint}>
        <input
          required
          pattern="\s*\w\S*[^\s\/]\s*|\s*[\w*]\s*"
          title="A name without spaces, such as shop/orders"
          placeholder="shop/orders"
          autoCapitalize="off"
          autoComplete="off"
          list={list}
          value={name}
          onChange={(event) => setName(event.target.value)}
        />
      </Field>
      <datalist id={list}>
        {known.data?.services
          .map((one) => qualifiedName(one.namespace, one.name))
          .map((value) => (
            <option key={value} value={value} />
          ))}
      </datalist>
    </Confirm>
  );
}
