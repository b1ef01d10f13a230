// A button for an action on a document, and the dialog that states its effect.

import { type ReactNode, useState } from 'react';
import { api, call, useAction } from '../../api';
import type { paths } from '../../api/schema';
import { links, navigate } from '../../lib/url';
import { Button, Confirm, Notice, Segmented } from '../../ui';
import { type Document, nameOf, useDenied } from './document';
import { MODES, usePlan, useSignature } from './fields';

const PATH = '/v1/configs/{document}/actions/{action}';

interface Props {
  document: Document;
  action: paths[typeof PATH]['post']['parameters']['path']['action'];
  label: string;
  /** The text of the toast. */
  done: string;
  /** The version to revert to, or the one that the action is meant for. */
  version?: number;
  /** A part of the state that the effect depends on. The action is void if it changes while the dialog is open. */
  basis?: number;
  variant?: 'primary' | 'danger';
  /** An obstacle other than the user's rights. */
  denied?: string | false | null;
  /** The effect. */
  children: ReactNode;
  changes?: ReactNode;
  /** A reason to think again. It stays current while the dialog is open. */
  warning?: ReactNode;
}

export function Action(props: Props) {
  const denied = useDenied(props.document) || props.denied;
  // The dialog keeps what the user chose, so that an approval is of the version that was reviewed.
  const [chosen, setChosen] = useState<Props>();
  return (
    <>
      <Button
        variant={props.variant === 'primary' ? 'primary' : undefined}
        denied={denied}
        onClick={() => setChosen(props)}
      >
        {props.label}
      </Button>
      {chosen && (
        <ActionDialog
          {...chosen}
          warning={props.warning}
          hasMoved={chosen.version !== props.version || chosen.basis !== props.basis}
          onClose={() => setChosen(undefined)}
        />
      )}
    </>
  );
}

function ActionDialog(props: Props & { hasMoved: boolean; onClose: () => void }) {
  const { document, action, label, version, changes } = props;
  const { namespace, name } = document;
  const [mode, setMode] = useState<'once' | 'steps'>(document.current ? 'steps' : 'once');
  const [plan, planFields] = usePlan();
  const [signature, signatureFields] = useSignature(action === 'approve');
  const hasPlan = action === 'release' && mode === 'steps';
  const params = { path: { document: name, action }, query: { namespace } };
  const if_current = action === 'revert' ? document.current?.version : undefined;
  const body = { version, if_current, plan: hasPlan ? plan : undefined, ...signature };
  const change = useAction(() => call(api.POST(PATH, { params, body })), {
    success: props.done,
    onSuccess: () => {
      if (hasPlan) navigate(links.document(namespace, name, { tab: 'release' }));
      if (action === 'purge') navigate('/configuration', { replace: true });
    },
  });
  const isVoid = props.hasMoved && !change.isPending && !change.isSuccess;
  return (
    <Confirm
      wide={!!changes}
      title={`${label}: ${nameOf(document)}`}
      confirm={label}
      danger={props.variant === 'danger'}
      disabled={isVoid}
      action={change}
      onConfirm={() => change.mutateAsync()}
      onClose={props.onClose}
    >
      <p>{props.children}</p>
      {props.warning}
      {changes && (
        <section className="policies-review stack" aria-label="Changes to confirm">
          {changes}
        </section>
      )}
      {action === 'release' && (
        <div className="row">
          <Segmented<typeof mode>
            label="How to release"
            value={mode}
            options={[MODES.once, MODES.steps]}
            onChange={setMode}
          />
          <span className="muted">{MODES[mode].effect}</span>
        </div>
      )}
      {hasPlan && planFields}
      {signatureFields}
      {isVoid && (
        <Notice tone="warn" title="The document has changed meanwhile">
          Cancel to see its state.
        </Notice>
      )}
    </Confirm>
  );
}
