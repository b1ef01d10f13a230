// One service's latest rollout: its verdict, steps, evidence and events.

import { duration } from '../../lib/format';
import { links } from '../../lib/url';
import {
  Button,
  Card,
  capitalized,
  Empty,
  Loaded,
  Notice,
  Page,
  ServiceLinks,
  ServiceName,
  Table,
  Text,
  Time,
} from '../../ui';
import { nameOf, type Scope, usePolicy, useRollout } from '../policies/policy';
import { Signed } from '../policies/signature';
import { Actions, type Plan, planOf } from './Actions';
import { Evidence } from './Evidence';
import { isActive, type Rollout, RolloutBadge, TONES } from './state';

export function RolloutPage({ scope }: { scope: Scope }) {
  const { namespace, service } = scope;
  const rollout = useRollout(scope);
  const policy = usePolicy(scope);
  const next = planOf(policy.data);
  return (
    <Page
      title={<ServiceName namespace={namespace} name={service} />}
      documentTitle={`Rollout of ${nameOf(scope)}`}
      crumbs={[{ label: 'Rollouts', href: '/rollouts' }]}
      badges={rollout.data && <RolloutBadge state={rollout.data.state} />}
      description={
        rollout.data && (
          <>
            Rollout {rollout.data.number}, started <Signed {...rollout.data.started} />.
          </>
        )
      }
      actions={
        <>
          <ServiceLinks {...scope} current="rollout" />
          {rollout.data !== undefined && <Actions scope={scope} rollout={rollout.data} next={next} />}
        </>
      }
    >
      <Loaded query={rollout}>
        {(found) =>
          found ? (
            <Progress rollout={found} />
          ) : (
            <Loaded query={policy}>{() => <NotStarted scope={scope} plan={next} />}</Loaded>
          )
        }
      </Loaded>
    </Page>
  );
}

function NotStarted({ scope, plan }: { scope: Scope; plan: Plan | undefined }) {
  if (plan) {
    return (
      <Card title="Ready to start" description={`The share of route ${plan.route} that subset ${plan.subset} will get`}>
        <Steps steps={plan.steps} label={() => 'planned'} />
      </Card>
    );
  }
  return (
    <Card>
      <Empty
        title="This service has no rollout, and no plan for one"
        action={<Button href={links.policy(scope.namespace, scope.service)}>Edit the policy</Button>}
      >
        Add a split to its policy, with a section such as <code>{'rollout: {route: main, subset: canary}'}</code>.
      </Empty>
    </Card>
  );
}

function Steps({ steps, label, at }: { steps: number[]; label: (step: number) => string; at?: Rollout }) {
  return (
    <ol className="rollouts-steps" aria-label="Steps">
      {steps.map((percent, index) => (
        <li
          key={percent}
          aria-current={at?.step === index + 1 && 'step'}
          data-tone={at && index < at.step ? TONES[index + 1 < at.step ? 'succeeded' : at.state] : undefined}
        >
          <strong>{percent}%</strong> <span className="muted small">{label(index + 1)}</span>
        </li>
      ))}
    </ol>
  );
}

function Progress({ rollout }: { rollout: Rollout }) {
  const { plan, percent, state, reason, events } = rollout;
  const label = (step: number) => {
    if (step === rollout.step) return state.replace('_', ' ');
    if (step < rollout.step) return 'done';
    return isActive(rollout) ? 'planned' : 'not reached';
  };
  const share =
    percent === null
      ? `The policy's own weights apply to route ${plan.route} again`
      : `Subset ${plan.subset} gets ${percent}% of route ${plan.route}`;
  return (
    <>
      <Notice tone={TONES[state]} title={share}>
        <Text>{capitalized(reason)}</Text>
      </Notice>
      <Card title="Steps">
        <div className="stack">
          <Steps steps={plan.steps} label={label} at={rollout} />
          <p className="muted small">
            Each step lasts at least {duration(plan.hold_ms)}. Without a verdict {duration(plan.max_wait_ms)} after
            that, the rollout pauses.
          </p>
        </div>
      </Card>
      <div className="rollouts-halves">
        <Evidence rollout={rollout} />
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
