// Adds a persistent instance, or replaces the one with its ID.

import { type ChangeEvent, useState } from 'react';
import { api, call } from '../../../api';
import { splitName } from '../../../lib/names';
import { Field } from '../../../ui';
import type { ServiceKey } from '../model';
import { ConfirmChange } from './ConfirmChange';

const EMPTY = { address: '', id: '', weight: '100', zone: '', version: '', metadata: '', probe: '', interval: '' };

export function AddInstance({ service, onClose }: { service: ServiceKey; onClose: () => void }) {
  const [form, setForm] = useState({ ...EMPTY, ...service });
  type Name = keyof typeof form;
  const bound = (name: Name) => ({
    value: form[name],
    autoCapitalize: 'off',
    spellCheck: false,
    onChange: (event: ChangeEvent<HTMLInputElement | HTMLTextAreaElement>) =>
      setForm({ ...form, [name]: event.target.value }),
  });
  const typed = (name: Name) => form[name].trim();
  const metadata = parseLabels(form.metadata);
  // The server reads a pasted URL as its address, and so must the default ID.
  const id = typed('id') || typed('address').replace(/^\w+:\/\/|\/$/g, '');
  const [namespace, name] = service.name
    ? [service.namespace, service.name]
    : splitName(typed('name'), typed('namespace'));
  const input = {
    namespace,
    path: { service: name, instance: id },
    body: {
      instance: {
        address: typed('address'),
        weight: form.weight === '' ? undefined : Number(form.weight),
        zone: typed('zone'),
        version: typed('version'),
        metadata,
      },
      probe: typed('probe') ? { kind: typed('probe'), interval: typed('interval') } : undefined,
    },
  };
  return (
    <ConfirmChange
      title="Add persistent instance"
      confirm="Add"
      ifMatching="This replaces the registered instance with the same ID, including its probe, weight and metadata."
      done={`Added ${id} to ${namespace}/${name}`}
      input={name && typed('address') && id && metadata ? input : undefined}
      send={({ namespace, path, body }, options) =>
        call(
          api.PUT('/v1/services/{service}/persistent/{instance}', {
            params: { path, query: { namespace, ...options } },
            body,
          }),
        )
      }
      onClose={onClose}
    >
      <p className="muted">The servers keep it registered, for a program without an SDK.</p>
      <div className="services-fields">
        {!service.name && (
          <>
            <Field label="Service" hint="NAME or NAMESPACE/NAME">
              <input {...bound('name')} />
            </Field>
            <Field label="Namespace">
              <input {...bound('namespace')} />
            </Field>
          </>
        )}
        <Field label="Address">
          <input placeholder="10.0.0.9:5432" {...bound('address')} />
        </Field>
        <Field label="ID">
          <input placeholder="The address" {...bound('id')} />
        </Field>
        <Field label="Probe" hint="tcp, http:/PATH, https:/PATH, grpc or grpcs">
          <input placeholder="None: always up" {...bound('probe')} />
        </Field>
        <Field label="Probe interval">
          <input placeholder="5s" disabled={!typed('probe')} {...bound('interval')} />
        </Field>
      </div>
      <details>
        <summary>Weight, zone, version and metadata</summary>
        <div className="stack services-more">
          <div className="services-fields services-thirds">
            <Field label="Weight">
              <input type="number" min={0} max={65535} {...bound('weight')} />
            </Field>
            <Field label="Zone">
              <input {...bound('zone')} />
            </Field>
            <Field label="Version">
              <input {...bound('version')} />
            </Field>
          </div>
          <Field label="Metadata" hint="One key=value on each line" error={!metadata && 'Write each line as key=value'}>
            <textarea rows={2} {...bound('metadata')} />
          </Field>
        </div>
      </details>
    </ConfirmChange>
  );
}

/** Undefined if a line has no key. */
function parseLabels(text: string): Record<string, string> | undefined {
  const lines = text.split('\n').map((line) => line.trim());
  const pairs = lines.filter(Boolean).map((line) => line.match(/^([^=]+?)\s*=\s*(.*)$/s));
  return pairs.every((pair) => pair !== null) ? Object.fromEntries(pairs.map(([, ...pair]) => pair)) : undefined;
}
