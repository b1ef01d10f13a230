// The resources that a quota limits.

import type { Schema } from '../../api';
import { bytes, count } from '../../lib/format';

export type Entry = Schema<'QuotaUse'>;
export type Resource = keyof Entry['used'];

export const RESOURCES: { id: Resource; label: string; format: (amount: number) => string; hint?: string }[] = [
  { id: 'instances', label: 'Instances', format: count },
  { id: 'stored_bytes', label: 'Stored bytes', format: bytes, hint: 'Such as 512MiB.' },
  { id: 'leases', label: 'Leases', format: count },
  { id: 'watches', label: 'Watches', format: count },
  { id: 'requests_per_second', label: 'Requests per second', format: count, hint: 'At each member.' },
];

export const titleOf = ({ kind, name }: { kind: string; name: string }) => `${kind} ${name}`;
