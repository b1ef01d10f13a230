// Confirms a change of a policy: its diff, its dry run and a reason. It applies only to the revision that was reviewed.

import { useId, useState } from 'react';
import { type Schema, useAction, useLive, useLiveQuery, useLostResponse } from '../../api';
import { DiffView } from '../../editor';
import { plural } from '../../lib/format';
import { Confirm, Loaded, Notice } from '../../ui';
import { Callers } from './Callers';
import { Effects } from './Effects';
import { type Change, isDefaults, nameOf, paramsOf, type Scope, type Stored } from './policy';
import { ReasonField } from './signature';

interface Props {
  title: string;
  confirm: string;
  /** The label of the button if a route that has traffic would be empty. */
  confirmEmpty?: string;
  danger?: boolean;
  scope: Scope;
  /** The current document. */
  stored: Stored;
  /** The document's text after the change. */
  after: string;
  change: Change;
  onApplied?: () => Promise<void>;
  onClose: () => void;
}

function summary({ changes: [change] }: Schema<'PolicyChanges'>): string {
  if (!change || change.change === 'unchanged') return 'The policy is unchanged';
  return `Policy ${nameOf(change)} ${change.change} at revision ${change.revision}`;
}

export function ChangeDialog(props: Props) {
  const { title, confirm, confirmEmpty, danger, scope, stored, after, change, onApplied, onClose } = props;
  const [reviewed] = useState({ ...stored, after });
  const [why, setWhy] = useState('');
  const dryRun = useLiveQuery(['policy dry run', useId(), reviewed], (signal) => change({ dry_run: true }, signal), {
    interval: false,
  });
  const status = useLive('/v1/policies/{service}/status', paramsOf(scope), { interval: false }).data;
  const consent = dryRun.data?.previews.some((one) => one.emptied_routes.length > 0) && confirmEmpty;
  const action = useAction(
    async () => {
      const outcome = await change({ if_revision: reviewed.revision, why: why.trim() });
      await onApplied?.();
      return outcome;
    },
    { success: summary },
  );
  const isOutdated = stored.revision !== reviewed.revision && !action.isPending && !action.isSuccess;
  const isUncertain = useLostResponse(action, isOutdated && stored.text === reviewed.after, () => {
    void onApplied?.();
    onClose();
  });
  return (
    <Confirm
      wide
      title={title}
      confirm={consent || confirm}
      danger={danger}
      disabled={!dryRun.data || isOutdated}
      action={action}
      onConfirm={() => action.mutateAsync(undefined)}
      onClose={onClose}
    >
      {status && (
        <p>
          The change reaches {plural(status.callers.total, 'connected caller')} and{' '}
          {plural(status.providers.total, 'provider')}
          {isDefaults(scope) && " of the namespace's services"} at once.
        </p>
      )}
      {!after && <Callers scope={scope} unreachable={status?.unreachable ?? []} />}
      <section className="policies-review stack" aria-label="Effect of the change">
        <Loaded query={dryRun}>{(outcome) => <Effects outcome={outcome} />}</Loaded>
        <DiffView label="Changes to confirm" before={reviewed.text} after={reviewed.after} />
      </section>
      <ReasonField value={why} onChange={setWhy} />
      {isOutdated && (
        <Notice tone="warn" title="Somebody changed this policy meanwhile">
          {isUncertain ? 'Yours may have been applied before that.' : 'Nothing of yours is applied or lost.'} Cancel to
          see their change.
        </Notice>
      )}
    </Confirm>
  );
}
