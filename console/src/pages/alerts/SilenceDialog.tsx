// Sets a silence, for an alert that fires or for one that is expected.

import { useState } from 'react';
import { api, call, useAction, useCan } from '../../api';
import { qualifiedName, splitName } from '../../lib/names';
import { Button, Confirm, Field, printable } from '../../ui';
import { ReasonField } from '../policies/signature';
import { denial } from '../services/model';
import { type Alert, type SilenceTarget, servicesOf, targetOfAlert, targetText } from './model';

export function SilenceButton({ alert, open }: { alert: Alert; open: (target: SilenceTarget) => void }) {
  const target = targetOfAlert(alert);
  return (
    <Button
      small
      label={printable(`Silence ${targetText(target)}`)}
      denied={denial(useCan(), servicesOf(target))}
      onClick={() => open(target)}
    >
      Silence
    </Button>
  );
}

export function SilenceDialog({ target, onClose }: { target: SilenceTarget; onClose: () => void }) {
  const [form, setForm] = useState({
    namespace: target.namespace,
    service: target.service?.includes('/') ? qualifiedName(target.namespace, target.service) : (target.service ?? ''),
    alert: target.alert ?? '',
    duration: '2h',
  });
  const [why, setWhy] = useState('');
  const [namespace, service] = splitName(form.service.trim(), form.namespace.trim());
  const duration = form.duration.trim();
  const body = { namespace, service: service || null, alert: form.alert.trim() || null, duration, why };
  const action = useAction(() => call(api.POST('/v1/alerts/silences', { body })), {
    success: (silence) => printable(`Silenced: ${targetText(silence)}`),
  });
  const input = (name: keyof typeof form) => (
    <input
      autoCapitalize="off"
      spellCheck={false}
      data-autofocus={name === 'duration' && !!target.alert}
      value={form[name]}
      onChange={(event) => setForm({ ...form, [name]: event.target.value })}
    />
  );
  return (
    <Confirm
      title="Silence alerts"
      confirm="Silence"
      disabled={!namespace || !duration}
      action={action}
      onConfirm={() => action.mutateAsync()}
      onClose={onClose}
    >
      <p>Receivers are not notified of these alerts until the silence ends. The console still shows them.</p>
      <Field label="Namespace" hint="* covers all namespaces, and the alerts of the cluster.">
        {input('namespace')}
      </Field>
      <Field label="Service" hint="NAME or NAMESPACE/NAME. Leave it empty for all services of the namespace.">
        {input('service')}
      </Field>
      <Field label="Alert" hint="Such as ServiceHighLatency. Leave it empty for all alerts.">
        {input('alert')}
      </Field>
      <Field label="Duration" hint="Such as 30m, 2h or 7d; at most 30d.">
        {input('duration')}
      </Field>
      <ReasonField value={why} onChange={setWhy} />
    </Confirm>
  );
}
