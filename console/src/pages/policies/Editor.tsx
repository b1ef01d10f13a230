// The Document tab: the text, its sliders, its check, and the way to apply it.

import { useMemo, useState } from 'react';
import { CodeEditor, DiffView } from '../../editor';
import { Button, Card, Notice } from '../../ui';
import { ChangeDialog } from './ChangeDialog';
import { useCheck } from './check';
import { type Draft, rebase } from './draft';
import { Effects } from './Effects';
import { applying, nameOf, type Scope, type Stored, useDenied } from './policy';
import { SplitControl } from './SplitControl';
import { outlineOf } from './splits';
import { template } from './templates';
import { Verdict } from './Verdict';

interface Props {
  scope: Scope;
  stored: Stored;
  draft: Draft | undefined;
  onDraft: (draft: Draft | undefined) => void;
  onApplied: () => Promise<void>;
}

export function Editor({ scope, stored, draft, onDraft, onApplied }: Props) {
  const denied = useDenied(scope);
  const [isReviewing, setReviewing] = useState(false);
  const isNew = stored.revision === 0;
  const untouched = isNew ? template(scope) : stored.text;
  const text = draft?.text ?? untouched;
  const base = draft?.base ?? stored;
  const isBehind = base.revision !== stored.revision;
  const edit = (edited: string) => onDraft(edited === untouched ? undefined : { base, text: edited });
  const outline = useMemo(() => outlineOf(text), [text]);
  const check = useCheck(scope, text, stored.revision, draft !== undefined);
  const obstacle =
    denied ||
    (!draft && 'Change the text first') ||
    (isBehind && 'Merge the other change first') ||
    (check.isCurrent && check.problems.length > 0 && 'Correct the problems first');
  const actions = (
    <>
      {draft && <Button onClick={() => onDraft(undefined)}>Discard changes</Button>}
      <Button variant="primary" denied={obstacle} onClick={() => setReviewing(true)}>
        Review and apply
      </Button>
    </>
  );
  return (
    <>
      {draft && isBehind && (
        <Notice tone="warn" title={`Somebody ${isNew ? 'deleted' : 'changed'} this policy while you were editing`}>
          <div className="stack">
            <p>Your text is kept below. Merge their change into it, or discard your changes.</p>
            <DiffView label="Their change" before={base.text} after={stored.text} />
            <div>
              <Button onClick={() => onDraft(rebase(draft, stored))}>
                {isNew ? 'Continue with my text' : 'Merge into my text'}
              </Button>
            </div>
          </div>
        </Notice>
      )}
      <div className="policies-columns">
        <div className="stack">
          <Card
            title={isNew ? 'New document' : 'Document'}
            description={denied && `Read-only. ${denied}.`}
            actions={actions}
          >
            <CodeEditor
              label={`Policy of ${nameOf(scope)}`}
              language="yaml"
              value={text}
              onChange={denied ? undefined : edit}
              problems={check.problems}
            />
          </Card>
          {draft && base.revision > 0 && (
            <Card title={`Changes to revision ${base.revision}`}>
              <DiffView label="Your changes" before={base.text} after={text} />
            </Card>
          )}
        </div>
        <div className="stack">
          <SplitControl text={text} outline={outline} onChange={edit} denied={denied} />
          {!denied && (
            <Verdict title="Dry run" check={check} isEdited={draft !== undefined}>
              {!draft && (
                <p className="muted">As you type, the server checks the text and estimates its effect on calls.</p>
              )}
              {check.outcome && <Effects outcome={check.outcome} />}
            </Verdict>
          )}
        </div>
      </div>
      {isReviewing && (
        <ChangeDialog
          title={`Apply the policy of ${nameOf(scope)}`}
          confirm="Apply"
          scope={scope}
          stored={stored}
          after={text}
          change={applying(scope, text)}
          onApplied={onApplied}
          onClose={() => setReviewing(false)}
        />
      )}
    </>
  );
}
