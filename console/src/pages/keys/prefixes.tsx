// The explanations for a prefix that finds nothing, or does not mean what it seems to.

import type { ReactNode } from 'react';
import { useCan } from '../../api';
import { type AnyBytes, spelled, toBytes } from '../../lib/anyBytes';
import { Empty } from '../../ui';
import { Name } from './paths';

/** Keys can have any bytes, so nothing is trimmed. */
export function pitfall(prefix: string): string | undefined {
  if (prefix !== prefix.trim()) return 'It starts or ends with a space, which counts.';
  if (prefix.includes('*')) return 'A * is no wildcard. Leave it out: a prefix covers all keys that start with it.';
}

interface Props {
  prefix: AnyBytes;
  /** Such as `key`. */
  noun: string;
  /** The start of the keys that the user must be able to read; by default the prefix. */
  keys?: AnyBytes;
  action?: ReactNode;
}

export function NoMatch({ prefix, noun, keys = prefix, action }: Props) {
  const can = useCan();
  const scope = toBytes(keys);
  if (!can.within('read', scope)) {
    return (
      <Empty icon="keys" title="You may not read this">
        Ask an administrator for a role with the read right on <Name mono value={prefix} />.
      </Empty>
    );
  }
  const readable = can.prefix('read', scope) ? '' : ' that you may read';
  return (
    <Empty icon="search" title={`No ${noun}${readable} has this prefix`} action={action}>
      {pitfall(spelled(prefix)) ?? 'A prefix is the exact start of a name, including any leading slash.'}
    </Empty>
  );
}
