// Parts of a lock that the list and the queue both show.

import type { Schema } from '../../api';
import type { AnyBytes } from '../../lib/anyBytes';
import { count, duration } from '../../lib/format';
import { Name } from '../keys/paths';

export const holderOf = (lock: Schema<'Lock'>) => lock.contenders.find((one) => one.is_holder);

/** "Held", and by how many if several can. */
export const held = ({ holder_count, contenders }: Schema<'Lock'>) =>
  holder_count > 1 || contenders.some((one) => one.is_holder && one.mode !== 'exclusive')
    ? `Held by ${count(holder_count)}`
    : 'Held';

export function LockName({ name, mono }: { name: AnyBytes; mono?: boolean }) {
  return name === '' ? <i>empty name</i> : <Name value={name} mono={mono} />;
}

export function Value({ of }: { of: Schema<'LockContender'> | undefined }) {
  return of?.size ? <Name mono value={of.value} /> : <span className="muted">–</span>;
}

/** A holder's host, program and process ID. */
export function Process({ of }: { of: Schema<'LockContender'> | undefined }) {
  if (!of?.process) return <span className="muted">{of?.is_holder ? 'unknown' : '–'}</span>;
  const { host, program, pid } = of.process;
  return (
    <>
      <Name value={host} />
      <div className="small muted">
        <Name value={program} />, <span className="nowrap">PID {pid}</span>
      </div>
    </>
  );
}

export function TimeHeld({ of }: { of: Schema<'LockContender'> | undefined }) {
  if (!of?.process) return null;
  const seconds = of.process.held_seconds;
  return <div className="small muted nowrap">for {seconds === 0 ? 'under 1 s' : duration(seconds * 1000)}</div>;
}

/** The holder's value, such as a leader's address, its user and its lease. */
export function Holder({ of }: { of: Schema<'LockContender'> | undefined }) {
  if (!of) return <span className="muted">–</span>;
  return (
    <>
      {of.size > 0 && <Name mono value={of.value} />}
      {of.user && (
        <div className="small">
          user <Name value={of.user} />
        </div>
      )}
      <div className="small muted nowrap">
        lease <span className="mono">{of.lease.id}</span>
      </div>
    </>
  );
}
