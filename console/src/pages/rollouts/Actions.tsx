// The buttons that steer a rollout. Each dialog states what happens to the calls.

import { useState } from 'react';
import { api, call, type Schema, useAction } from '../../api';
import { Button, Confirm, Notice } from '../../ui';
import { BY, nameOf, type Scope, useDenied } from '../policies/policy';
import { ReasonField } from '../policies/signature';
import { isActive, type Rollout } from './state';

export type Plan = Pick<Rollout['plan'], 'route' | 'subset' | 'steps'>;

interface Choice {
  label: string;
  action: 'start' | 'pause' | 'resume' | 'promote' | 'abort';
  full?: boolean;
  /** The step that `effect` starts from, if it is true only there. */
  if_step?: number;
  variant?: 'primary' | 'danger';
  effect: string;
}

const DEFAULT_STEPS = [5, 25, 50, 100];

/** The plan that a new rollout would get. */
export function planOf(policy: Schema<'Policy'> | null | undefined): Plan | undefined {
  const { rollout } = (policy?.effective ?? {}) as { rollout?: Partial<Plan> };
  const { route, subset, steps = DEFAULT_STEPS } = rollout ?? {};
  return route && subset ? { route, subset, steps } : undefined;
}

function choices(rollout: Rollout | null, next: Plan | undefined): Choice[] {
  const all: Choice[] = [];
  if (next && !(rollout && isActive(rollout))) {
    const steps = next.steps.map((step) => `${step}%`).join(', ');
    const isHeld = rollout?.plan.subset === next.subset && rollout.percent !== null;
    const gets = isHeld ? `goes from ${rollout.percent}% to` : 'gets';
    const effect = `Subset ${next.subset} ${gets} ${next.steps[0]}% of the calls of route ${next.route} now. The steps are ${steps}. The server takes each when the canary has passed the one before.`;
    const variant = rollout ? undefined : 'primary';
    all.push({ label: rollout ? 'Start again' : 'Start', action: 'start', variant, effect });
  }
  if (!rollout || rollout.percent === null) return all;
  const { percent, step, state, plan } = rollout;
  const goes = (to: number | undefined) =>
    `Subset ${plan.subset} goes from ${percent}% to ${to}% of the calls of route ${plan.route}`;
  const stays = `Subset ${plan.subset} stays at ${percent}% of the calls of route ${plan.route}.`;
  const ends = 'The rollout ends, and the canary is no longer judged.';
  if (state === 'running') {
    all.push({ label: 'Pause', action: 'pause', effect: `${stays} If it fails, it is still rolled back.` });
  }
  if (state === 'paused') {
    const effect = `${stays} The step is held again, and then the rollout continues.`;
    all.push({ label: 'Resume', action: 'resume', variant: 'primary', effect });
  }
  if (isActive(rollout)) {
    const following = plan.steps[step];
    const moved = following === undefined ? stays : `${goes(following)}, without waiting for evidence.`;
    const isLast = following === undefined || following === 100;
    all.push({ label: 'Promote', action: 'promote', if_step: step, effect: isLast ? `${moved} ${ends}` : moved });
    if (!isLast) {
      const effect = `${goes(plan.steps.at(-1))}, without waiting for evidence. ${ends}`;
      all.push({ label: 'Promote fully', action: 'promote', full: true, if_step: step, effect });
    }
  }
  if (state === 'rolled_back') {
    all.push({ label: 'Abort', action: 'abort', effect: `${stays} The alert of the rollback ends.` });
  } else if (state !== 'aborted') {
    all.push({ label: 'Abort', action: 'abort', variant: 'danger', effect: `${goes(0)}.` });
  }
  return all;
}

export function Actions({ scope, rollout, next }: { scope: Scope; rollout: Rollout | null; next: Plan | undefined }) {
  const denied = useDenied(scope);
  const [chosen, setChosen] = useState<Choice>();
  const available = choices(rollout, next);
  return (
    <>
      {available.map((choice) => (
        <Button key={choice.label} variant={choice.variant} denied={denied} onClick={() => setChosen(choice)}>
          {choice.label}
        </Button>
      ))}
      {chosen && (
        <ActionDialog
          scope={scope}
          chosen={chosen}
          current={available.find(({ label }) => label === chosen.label)}
          warning={
            rollout?.warnings.find(({ action }) => action === (chosen.full ? 'promote_full' : chosen.action))?.text
          }
          onClose={() => setChosen(undefined)}
        />
      )}
    </>
  );
}

interface DialogProps {
  scope: Scope;
  chosen: Choice;
  /** The same choice now: the rollout continues while the dialog is open. */
  current: Choice | undefined;
  /** Set while the action would move calls to a subset without instances, or to a canary that has failed. */
  warning: string | undefined;
  onClose: () => void;
}

function ActionDialog({ scope, chosen, current, warning, onClose }: DialogProps) {
  const [why, setWhy] = useState('');
  const { label, action, full, if_step } = chosen;
  const params = { path: { service: scope.service, action }, query: { namespace: scope.namespace } };
  const change = useAction(
    () =>
      call(api.POST('/v1/rollouts/{service}/{action}', { params, body: { full, if_step, by: BY, why: why.trim() } })),
    { success: ({ state, percent }) => `Rollout ${state.replace('_', ' ')} at ${percent}%` },
  );
  const hasMoved = current?.effect !== chosen.effect && !change.isPending && !change.isSuccess;
  // A promotion would now go further than the user has read. The other actions mean the same at any step.
  const isVoid = hasMoved && (!current || if_step !== undefined);
  return (
    <Confirm
      title={`${label}: rollout of ${nameOf(scope)}`}
      confirm={label}
      danger={chosen.variant === 'danger' || warning !== undefined}
      disabled={isVoid}
      action={change}
      onConfirm={() => change.mutateAsync(undefined)}
      onClose={onClose}
    >
      <p>{hasMoved && !isVoid ? current?.effect : chosen.effect}</p>
      {warning && (
        <Notice tone="warn" title="These calls may fail">
          {warning}
        </Notice>
      )}
      <ReasonField value={why} onChange={setWhy} />
      {isVoid && (
        <Notice tone="warn" title="The rollout has changed meanwhile">
          Cancel to see its state.
        </Notice>
      )}
    </Confirm>
  );
}
