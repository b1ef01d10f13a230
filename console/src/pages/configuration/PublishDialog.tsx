// Confirms a publication: its diff, how it reaches the listeners, and a reason.

import { useId, useState } from 'react';
import { type Schema, useAction, useLiveQuery, useLostResponse, withoutFlags } from '../../api';
import { links, navigate } from '../../lib/url';
import { Confirm, capitalized, Loaded, Notice, Segmented, Text } from '../../ui';
import { Changes } from './Changes';
import { type Document, nameOf, newestOf, publish, readSource, type Scope, type Source } from './document';
import { MODES, usePlan, useSignature } from './fields';

interface Props {
  scope: Scope;
  document: Document | undefined;
  /** The newest version. */
  stored: Source;
  publication: Schema<'ConfigPublication'>;
  onPublished: () => Promise<void>;
  onClose: () => void;
}

/** Why the document takes only a draft, if so. */
function draftReason(document: Document | undefined): string | undefined {
  // Only a new draft keeps the secrets of the one that was edited.
  if (document?.draft) return `It replaces the draft, version ${document.draft.version}.`;
  if (document?.releasing) return 'During a release, a document takes only drafts.';
  if (document?.requires_approval) return 'Another user must approve it.';
}

function summary({ version, state, changed }: Schema<'ConfigChange'>): string {
  if (!changed) return `Nothing differs from version ${version}`;
  return `Version ${version} is ${{ draft: 'a draft', releasing: 'being released' }[state] ?? state}`;
}

export function PublishDialog({ scope, document, stored, publication, onPublished, onClose }: Props) {
  const [onlyDraft] = useState(draftReason(document));
  const [mode, setMode] = useState<keyof typeof MODES>(onlyDraft ? 'draft' : 'once');
  const [plan, planFields] = usePlan();
  const [signature, signatureFields] = useSignature(mode === 'draft');
  const review = useLiveQuery(
    ['config review', useId()],
    async (signal) => {
      const { diff, warnings } = await publish(scope, publication, { draft: true, dry_run: true }, signal);
      return { diff, warnings, before: await readSource(scope, document?.current?.version ?? 0, signal) };
    },
    { interval: false },
  );
  const action = useAction(
    async () => {
      const body = { ...publication, plan: mode === 'steps' ? plan : undefined };
      const change = await publish(scope, body, { draft: mode === 'draft', ...signature });
      await onPublished();
      if (change.state === 'releasing') navigate(links.document(scope.namespace, scope.name, { tab: 'release' }));
      return change;
    },
    { success: summary },
  );
  const isOutdated =
    (newestOf(document)?.version ?? 0) !== publication.if_version && !action.isPending && !action.isSuccess;
  // A secret cannot be compared.
  const isStored =
    isOutdated &&
    stored.version !== publication.if_version &&
    Object.keys(publication.secrets ?? {}).length === 0 &&
    (['content', 'schema', 'format'] as const).every((field) => stored[field] === publication[field]);
  const isUncertain = useLostResponse(action, isStored, () => void onPublished().then(onClose));
  return (
    <Confirm
      wide
      title={`Publish ${nameOf(scope)}`}
      confirm={mode === 'draft' ? 'Save the draft' : 'Publish'}
      disabled={!review.data || isOutdated}
      action={action}
      onConfirm={() => action.mutateAsync()}
      onClose={onClose}
    >
      <section className="policies-review stack" aria-label="Changes to the current version">
        <Loaded query={review}>
          {(data) => (
            <Changes {...data} after={{ content: publication.content ?? '', schema: publication.schema ?? '' }} />
          )}
        </Loaded>
      </section>
      {review.data?.warnings.map((warning) => (
        <Notice key={warning} tone="warn" title="Check this before you publish">
          <Text>{capitalized(withoutFlags(warning))}</Text>
        </Notice>
      ))}
      <div className="row">
        {!onlyDraft && (
          <Segmented label="How to publish" value={mode} options={Object.values(MODES)} onChange={setMode} />
        )}
        <span className="muted">
          {MODES[mode].effect} {onlyDraft}
        </span>
      </div>
      {mode === 'steps' && planFields}
      {signatureFields}
      {isOutdated && (
        <Notice
          tone="warn"
          title={isUncertain ? 'The document has changed meanwhile' : 'Somebody changed this document meanwhile'}
        >
          {isUncertain ? 'Your version may have been published.' : 'Nothing of yours is published or lost.'} Cancel to
          see the change.
        </Notice>
      )}
    </Confirm>
  );
}
