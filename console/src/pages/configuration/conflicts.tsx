// The notices about versions that an edit or a draft lacks, each with the way to merge them.

import type { ReactNode } from 'react';
import { useLiveQuery } from '../../api';
import { Button, Loaded, Notice } from '../../ui';
import { Changes } from './Changes';
import { readSource, type Scope, type Source } from './document';
import { type Edit, rebase, withChanges } from './edit';

interface Props {
  edit: Edit;
  onEdit: (edit: Edit) => void;
}

/** The server cannot compare them, since it deletes a draft that is replaced. */
function SourceChanges({ before, after }: { before: Source; after: Source }) {
  const settings = (['format', 'inherits', 'secrets'] as const).flatMap((name) => {
    const [old, current] = [before, after].map((source) => String(source[name]) || 'nothing');
    return old === current ? [] : [`${name}: ${old} -> ${current}`];
  });
  return <Changes before={before} after={after} diff={settings.join('\n')} />;
}

function Conflict({ title, children }: { title: string; children: ReactNode }) {
  return (
    <Notice tone="warn" title={title}>
      <div className="stack">{children}</div>
    </Notice>
  );
}

export function EditConflict({ edit, onEdit, stored }: Props & { stored: Source }) {
  return (
    <Conflict title="Somebody changed this document while you were editing">
      <p>Your changes are kept below. Merge theirs into them, or discard yours.</p>
      {stored.version > 0 && <SourceChanges before={edit.base} after={stored} />}
      <div>
        <Button onClick={() => onEdit(rebase(edit, stored))}>Merge into my changes</Button>
      </div>
    </Conflict>
  );
}

interface DraftProps extends Props {
  scope: Scope;
  /** The version that the draft builds on, and the one that has overtaken it. */
  from: number;
  to: number;
  denied: string | false;
}

export function DraftConflict({ edit, onEdit, scope, from, to, denied }: DraftProps) {
  const sources = useLiveQuery(
    ['config overtaken', scope, from, to],
    (signal) => Promise.all([readSource(scope, from, signal), readSource(scope, to, signal)]),
    { interval: 30_000 },
  );
  return (
    <Conflict title={`The draft lacks the changes of version ${to}`}>
      <p>Releasing it would undo them. Merge them into the draft, or discard it.</p>
      <Loaded query={sources}>
        {([before, after]) => (
          <>
            <SourceChanges before={before} after={after} />
            <div>
              <Button denied={denied} onClick={() => onEdit({ ...withChanges(edit, before, after), merged: to })}>
                Merge into the draft
              </Button>
            </div>
          </>
        )}
      </Loaded>
    </Conflict>
  );
}
