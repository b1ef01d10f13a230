// A form that shows a change's dry run, asks for a reason, and then makes the change.

import { type ReactNode, useEffect, useRef, useState } from 'react';
import { type Schema, useAction, useLiveQuery } from '../../../api';
import { Checkbox, Confirm, ErrorNotice, Field, Notice, Text } from '../../../ui';
import { Effect } from './Effect';

const TYPING_PAUSE_MS = 250;
/** A dry run for a host or a zone looks at every instance. */
const RECOUNT_MS = 10_000;

interface Props<Input> {
  title: string;
  confirm: string;
  danger?: boolean;
  /** The text of the toast. */
  done: string;
  /** Undefined while the form is incomplete. */
  input: Input | undefined;
  send: (input: Input, options: { dry_run: boolean; by?: string; why?: string }) => Promise<Result>;
  /** Whether the other fields are filled in, so that typing starts with the reason. */
  isPrefilled?: boolean;
  /** A warning for the case that a registered instance matches. */
  ifMatching?: string;
  onClose: () => void;
  children: ReactNode;
}

type Result = Schema<'RegistryChangeResult'>;

export function ConfirmChange<Input>({
  input,
  send,
  done,
  isPrefilled,
  ifMatching,
  children,
  ...dialog
}: Props<Input>) {
  const [why, setWhy] = useState('');
  const reason = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (isPrefilled) reason.current?.focus();
  }, [isPrefilled]);
  const [acceptedFor, accept] = useState<string>();
  const key = JSON.stringify([dialog.title, input]);
  const isSettled = usePaused(key) === key;
  const action = useAction((input: Input) => send(input, { dry_run: false, by: 'console', why: why.trim() }), {
    success: done,
  });
  const dryRun = useLiveQuery(['dry run', key], () => send(input as Input, { dry_run: true }), {
    enabled: input !== undefined && isSettled && !action.isPending && !action.isSuccess,
    interval: RECOUNT_MS,
  });
  // An effect that an earlier dialog has counted may be outdated.
  const effect = dryRun.isFetchedAfterMount && !dryRun.error ? dryRun.data?.effect : undefined;
  // An outage of some data nodes must not keep an operator from acting.
  const isUnknown = dryRun.error?.status === 503;
  const isRisky = isUnknown || !!effect?.unserved_count;
  const isReady = (!!effect || isUnknown) && (!isRisky || acceptedFor === key);
  return (
    <Confirm {...dialog} disabled={!isReady} action={action} onConfirm={() => action.mutateAsync(input as Input)}>
      {children}
      <div className="services-effect stack" role="status">
        {ifMatching && !!effect?.matching && <Notice tone="warn">{ifMatching}</Notice>}
        {effect ? (
          <Effect effect={effect} />
        ) : isUnknown ? (
          <Notice tone="warn" title="The effect cannot be counted">
            <Text>{dryRun.error?.message}</Text>
          </Notice>
        ) : dryRun.error ? (
          <ErrorNotice error={dryRun.error} />
        ) : (
          <Notice tone="neutral">
            {input === undefined ? 'Fill in the fields to see the effect.' : 'Counting the effect…'}
          </Notice>
        )}
      </div>
      {isRisky && (
        <Checkbox
          label="Make the change anyway"
          checked={acceptedFor === key}
          onChange={(isChecked) => accept(isChecked ? key : undefined)}
        />
      )}
      <Field label="Reason" hint="Recorded in the audit log.">
        <input ref={reason} required pattern=".*\S.*" value={why} onChange={(event) => setWhy(event.target.value)} />
      </Field>
    </Confirm>
  );
}

/** The value as it was at the last pause in typing. */
function usePaused(value: string): string {
  const [paused, setPaused] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setPaused(value), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [value]);
  return paused;
}
