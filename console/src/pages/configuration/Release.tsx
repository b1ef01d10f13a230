// A document's latest release in steps: its progress, its evidence, and the buttons that steer it.

import { Card, Empty, Text } from '../../ui';
import { Signed } from '../policies/signature';
import { Progress } from '../rollouts/Progress';
import { isActive } from '../rollouts/state';
import { Action } from './Action';
import type { Document } from './document';

export function Release({ document }: { document: Document }) {
  if (!document.release) {
    return (
      <Card>
        <Empty title="No release in steps yet">
          Publish a version in steps, and the server takes it back if the first listeners do worse than the others.
        </Empty>
      </Card>
    );
  }
  const { version, selector, addresses, rollout } = document.release;
  const { state, step, plan, percent } = rollout;
  const target = [selector, addresses.join(', ')].filter(Boolean).join(' at ');
  const outcome = { succeeded: 'has reached all listeners', rolled_back: 'was rolled back', aborted: 'was aborted' };
  const share =
    state === 'running' || state === 'paused'
      ? `goes to ${target && step === 1 ? 'the selected' : `${percent}% of the`} listeners`
      : outcome[state];
  const following = plan.steps[step] ?? 100;
  const common = { document, version };
  const ends = 'It becomes current for all listeners without waiting for evidence, and is no longer judged.';
  return (
    <>
      <div className="spread">
        <span className="muted">
          Started <Signed {...rollout.started} />
          <Text>{target && `, first for ${target}`}</Text>.
        </span>
        {isActive(rollout) && (
          <div className="row">
            {state === 'running' ? (
              <Action key="pause" {...common} action="pause" label="Pause" done="The release is paused">
                Version {version} stays with the listeners that have it. If they fail, it is still rolled back.
              </Action>
            ) : (
              <Action
                key="resume"
                {...common}
                action="resume"
                label="Resume"
                done="The release continues"
                variant="primary"
              >
                The step is held again, and then the release continues.
              </Action>
            )}
            <Action {...common} action="promote" label="Promote" done="Promoted" basis={step}>
              {following < 100
                ? `Version ${version} goes to ${following}% of the listeners, without waiting for evidence.`
                : ends}
            </Action>
            {following < 100 && (
              <Action {...common} action="promote_full" label="Promote fully" done={`Version ${version} is current`}>
                {ends}
              </Action>
            )}
            <Action {...common} action="abort" label="Abort" done="The release is aborted" variant="danger">
              The listeners that have version {version} return to the current one.
            </Action>
          </div>
        )}
      </div>
      <Progress rollout={rollout} title={`Version ${version} ${share}`} isRelease />
    </>
  );
}
