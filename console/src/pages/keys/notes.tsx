// Small parts that the pages of keys, locks and users share.

import { useContext } from 'react';
import type { Schema } from '../../api';
import { duration } from '../../lib/format';
import { Field, Meter, Notice } from '../../ui';
import { StaleContext } from '../../ui/Page';

export function StaleCopy({ of }: { of: { stale: boolean } | undefined }) {
  // The shell has a banner of its own once the member knows that it has no leader.
  if (useContext(StaleContext) || !of?.stale) return null;
  return (
    <Notice tone="warn">This is the server's own copy, which may be out of date: no quorum has confirmed it.</Notice>
  );
}

export function TimeLeft({ lease }: { lease: Schema<'LeaseTime'> }) {
  const granted = duration(lease.granted_seconds * 1000);
  if (lease.remaining_seconds === null) return <span className="muted">unknown, of {granted}</span>;
  const left = lease.remaining_seconds === 0 ? 'under 1 s' : duration(lease.remaining_seconds * 1000);
  return (
    <span className="keys-time-left nowrap">
      <Meter value={lease.remaining_seconds} max={lease.granted_seconds} label="Time left" />
      <span>
        {left} <span className="muted">of {granted}</span>
      </span>
    </span>
  );
}

export function Reason({ value, onChange }: { value: string; onChange: (value: string) => void }) {
  return (
    <Field label="Reason" hint="Optional. It is recorded in the audit log.">
      <input value={value} maxLength={200} onChange={(event) => onChange(event.target.value)} />
    </Field>
  );
}
