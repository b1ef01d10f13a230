// Edits a value with compare-and-swap. If somebody else changes the key meanwhile, both texts are shown.

import { merge } from 'node-diff3';
import { useMemo, useState } from 'react';
import { type Schema, useAction, useCan, useLostResponse } from '../../api';
import { type AnyBytes, toBytes } from '../../lib/anyBytes';
import { mayLeave, useUnsaved } from '../../lib/unsaved';
import { Button, Card, ErrorNotice, Notice, toast } from '../../ui';
import { draftOf, draftValue, isJson, isSame } from './formats';
import { Reason } from './notes';
import { putKey } from './requests';
import { ValueDiff, ValueInput } from './values';

/** Null stands for a deleted key. */
type Version = Schema<'KeyValue'> | null;

/** Merging takes quadratic time at worst. */
const MAX_MERGED_LINES = 2000;

/** Both edits of a text, if they changed different lines. */
function merged(mine: AnyBytes | null, base: AnyBytes, theirs: AnyBytes): string | undefined {
  const [a, o, b] = [mine, base, theirs].map((text) => {
    const lines = typeof text === 'string' && text.split('\n');
    return lines && lines.length <= MAX_MERGED_LINES && lines;
  });
  const outcome = a && o && b && merge(a, o, b);
  return outcome && !outcome.conflict ? outcome.result.join('\n') : undefined;
}

interface Props {
  name: AnyBytes;
  original: Schema<'KeyValue'>;
  /** Undefined while it is not known. */
  latest: Version | undefined;
  onClose: () => void;
}

export function EditKey({ name, original, latest, onClose }: Props) {
  const [base, setBase] = useState<Version>(original);
  const [draft, setDraft] = useState(() => draftOf(original.value));
  const [why, setWhy] = useState('');
  const value = useMemo(() => draftValue(draft), [draft]);
  const wasJson = useMemo(() => isJson(original.value), [original]);
  const save = useAction((input: AnyBytes) => putKey(name, input, base?.mod_revision ?? 0, why), {
    success: ({ revision }) => `Saved as revision ${revision}`,
    onSuccess: onClose,
  });
  const isChanged = value === null || !base || !isSame(value, base.value);
  const hasConflict = latest !== undefined && latest?.mod_revision !== base?.mod_revision && !save.isPending;
  const can = useCan();
  const lost = (['read', 'write'] as const).filter((right) => !can.key(right, toBytes(name)));
  useUnsaved(isChanged);
  const isStored = hasConflict && !!latest && save.variables !== undefined && isSame(latest.value, save.variables);
  const isUncertain = useLostResponse(save, isStored, () => {
    // The user may have typed more since.
    if (value !== null && latest && isSame(value, latest.value)) onClose();
    else setBase(latest ?? null);
  });

  function keepMine() {
    setBase(latest ?? null);
    save.reset();
  }

  function keepBoth(theirs: AnyBytes) {
    const text = merged(value, base?.value ?? '', theirs);
    if (text === undefined) return toast('These edits cannot be merged automatically. Merge them by hand.', 'info');
    setDraft(draftOf(text));
    keepMine();
  }

  return (
    <>
      <Card
        title="Edit the value"
        description={
          base
            ? `Saving replaces revision ${base.mod_revision}${base.lease_id ? ' and keeps the lease' : ''}.`
            : 'Saving creates the key again, without a lease.'
        }
      >
        <ValueInput draft={draft} wasJson={wasJson} onChange={setDraft} />
        <Reason value={why} onChange={setWhy} />
        {lost.length > 0 && (
          <Notice tone="warn">You may no longer {lost.join(' or ')} this key, so you cannot save it.</Notice>
        )}
        {!hasConflict && <ErrorNotice error={save.error} />}
        {hasConflict && !(isUncertain && isStored) && (
          <Notice tone="bad" title={`Somebody ${latest ? 'changed' : 'deleted'} this key while you were editing it`}>
            {isUncertain
              ? "Your save may have been applied before that; the key's history shows it. "
              : 'Your edit is not saved. '}
            {latest && 'Compare both below, choose how to go on, and save.'}
          </Notice>
        )}
        <div className="row">
          <Button
            variant="primary"
            busy={save.isPending}
            disabled={hasConflict || lost.length > 0 || !isChanged || value === null}
            onClick={() => value !== null && save.mutate(value)}
          >
            Save
          </Button>
          <Button onClick={() => mayLeave() && onClose()}>Cancel</Button>
          {hasConflict && latest && <Button onClick={() => keepBoth(latest.value)}>Merge both edits</Button>}
          {hasConflict && <Button onClick={keepMine}>Continue with my text</Button>}
        </div>
      </Card>
      {hasConflict && latest && (
        <div className="grid">
          <Card title={`Their change, up to revision ${latest.mod_revision}`}>
            <ValueDiff label="Their change" before={base?.value ?? ''} after={latest.value} />
          </Card>
          <Card title="What your text would replace">
            {value !== null && <ValueDiff label="What your text would replace" before={latest.value} after={value} />}
          </Card>
        </div>
      )}
    </>
  );
}
