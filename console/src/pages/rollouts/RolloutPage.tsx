// One service's latest rollout: its verdict, steps, evidence and events.

import { links } from '../../lib/url';
import { Button, Card, Empty, Loaded, Page, ServiceLinks, ServiceName } from '../../ui';
import { nameOf, type Scope, usePolicy, useRollout } from '../policies/policy';
import { Signed } from '../policies/signature';
import { Actions, type Plan, planOf } from './Actions';
import { Progress, Steps } from './Progress';
import { type Rollout, RolloutBadge } from './state';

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
            <Progress rollout={found} title={shareOf(found)} />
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

function shareOf({ plan, percent }: Rollout): string {
  return percent === null
    ? `The policy's own weights apply to route ${plan.route} again`
    : `Subset ${plan.subset} gets ${percent}% of route ${plan.route}`;
}
