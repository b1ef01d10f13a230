// The verdict, steps, evidence and events of a rollout, or of a document's release.

import { duration } from '../../lib/format';
import { Card, capitalized, Notice, Table, Text, Time } from '../../ui';
import { Checks } from './Checks';
import { Evidence } from './Evidence';
import { isActive, type Rollout, RolloutBadge, TONES } from './state';
import './rollouts.css';

export function Steps({ steps, label, at }: { steps: number[]; label: (step: number) => string; at?: Rollout }) {
  return (
    <ol className="rollouts-steps" aria-label="Steps">
      {steps.map((percent, index) => (
        <li
          key={index}
          aria-current={at?.step === index + 1 && 'step'}
          data-tone={at && index < at.step ? TONES[index + 1 < at.step ? 'succeeded' : at.state] : undefined}
        >
          <strong>{percent}%</strong> <span className="muted small">{label(index + 1)}</span>
        </li>
      ))}
    </ol>
  );
}

interface Props {
  rollout: Rollout;
  title: string;
  /** Of a configuration document. */
  isRelease?: boolean;
}

export function Progress({ rollout, title, isRelease }: Props) {
  const { plan, state, reason, events } = rollout;
  const label = (step: number) => {
    if (step === rollout.step) return state.replace('_', ' ');
    if (step < rollout.step) return 'done';
    return isActive(rollout) ? 'planned' : 'not reached';
  };
  return (
    <>
      <Notice tone={TONES[state]} title={title}>
        <Text>{capitalized(reason)}</Text>
      </Notice>
      <Card title="Steps">
        <div className="stack">
          <Steps steps={plan.steps} label={label} at={rollout} />
          <p className="muted small">
            Each step lasts at least {duration(plan.hold_ms)}. Without a verdict {duration(plan.max_wait_ms)} after
            that, the {isRelease ? 'release' : 'rollout'} pauses.
          </p>
        </div>
      </Card>
      <Checks rollout={rollout} />
      <div className="rollouts-halves">
        <Evidence rollout={rollout} isRelease={isRelease} />
        <Card flush title="Events">
          <Table
            label="Events"
            rows={events.toReversed()}
            rowKey={(_, index) => events.length - index}
            columns={[
              { header: 'When', cell: ({ at_ms }) => <Time ms={at_ms} /> },
              { header: 'State', wide: true, cell: (event) => <RolloutBadge state={event.state} /> },
              {
                header: 'Canary',
                align: 'right',
                cell: (event) => (event.percent === null ? '–' : `${event.percent}%`),
              },
              { header: 'Event', cell: (event) => <Text>{event.reason}</Text> },
            ]}
          />
        </Card>
      </div>
    </>
  );
}
