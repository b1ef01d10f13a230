// The confirmation for revoking a contender's lease, with everything that ends with it.

import { useState } from 'react';
import { api, call, type Schema, useAction, useLive } from '../../api';
import { identity } from '../../lib/anyBytes';
import { count, plural } from '../../lib/format';
import { Confirm, Loaded, Notice, Tag } from '../../ui';
import { Reason } from '../keys/notes';
import { Name } from '../keys/paths';

interface Props {
  /** Its newest state. */
  lock: Schema<'Lock'>;
  contender: Schema<'LockContender'>;
  onClose: () => void;
}

function effect(lock: Schema<'Lock'>, holder: Schema<'LockContender'>): string {
  if (!holder.is_holder) return `The waiter with token ${holder.token} leaves the queue.`;
  return `The holder with token ${holder.token} loses the lock. ${successor(lock, holder)}`;
}

function successor(lock: Schema<'Lock'>, { mode }: Schema<'LockContender'>): string {
  if (lock.contender_count === lock.holder_count) return 'Nobody waits for it.';
  const next = lock.contenders.find(({ is_holder }) => !is_holder);
  const waiter = next ? `waiter with token ${next.token}` : 'first waiter';
  const others = lock.holder_count - 1;
  // A permit goes to the next waiter that wants one. Any other waiter needs the lock for itself.
  if (others === 0 || (mode === 'permit' && (next?.mode ?? mode) === mode)) return `The ${waiter} is next.`;
  return `The ${waiter} stays blocked by ${plural(others, 'other holder')}.`;
}

export function Revoke({ lock, contender, onClose }: Props) {
  const [why, setWhy] = useState('');
  const path = { id: contender.lease.id };
  const lease = useLive('/v1/leases/{id}', { path });
  const revoke = useAction(() => call(api.DELETE('/v1/leases/{id}', { params: { path, query: { why } } })), {
    success: `Revoked lease ${path.id}`,
  });
  const current = lock.contenders.find((one) => one.lease.id === path.id);
  return (
    <Confirm
      title={contender.is_holder ? 'Take the lock from its holder?' : 'Remove this waiter?'}
      confirm="Revoke the lease"
      danger
      disabled={!current || !lease.data?.may_revoke}
      onConfirm={() => revoke.mutateAsync()}
      onClose={onClose}
    >
      <p>{current ? effect(lock, current) : 'This contender has left the queue.'}</p>
      {current && <Loaded query={lease}>{(found) => <LeaseKeys lease={found} />}</Loaded>}
      {current?.is_holder && (
        <Notice tone="warn">
          The holder keeps working until it notices. Only a resource that checks fencing tokens is safe from it
          meanwhile.
        </Notice>
      )}
      <Reason value={why} onChange={setWhy} />
    </Confirm>
  );
}

function LeaseKeys({ lease: { id, key_count, keys, may_revoke } }: { lease: Schema<'Lease'> }) {
  if (!may_revoke)
    return <Notice tone="warn">The lease has keys that you may not write, so you cannot revoke it.</Notice>;
  return (
    <div>
      <p>
        Revoking lease <span className="mono">{id}</span> deletes{' '}
        {key_count === null ? 'its keys, some of which you may not read.' : `its ${plural(key_count, 'key')}:`}
      </p>
      <ul>
        {keys.map(({ key, lock }) => (
          <li key={identity(key)}>
            <Name mono value={key} /> {lock !== null && <Tag>lock</Tag>}
          </li>
        ))}
        {key_count !== null && key_count > keys.length && <li>and {count(key_count - keys.length)} more</li>}
      </ul>
    </div>
  );
}
