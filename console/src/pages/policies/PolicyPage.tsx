// One policy: its header, its tabs, and the changes that need no editor.

import { useState } from 'react';
import { type Schema, useLive } from '../../api';
import { CodeEditor } from '../../editor';
import { links, useParam } from '../../lib/url';
import { Badge, Button, Card, Empty, Link, Loaded, Notice, Page, ServiceLinks, ServiceName, Tabs } from '../../ui';
import { ChangeDialog } from './ChangeDialog';
import { useDraft } from './draft';
import { Editor } from './Editor';
import { Explain } from './Explain';
import { History } from './History';
import { InForce, InForceBadge } from './InForce';
import {
  applying,
  type Change,
  deleting,
  isDefaults,
  nameOf,
  paramsOf,
  type Scope,
  storedOf,
  useDenied,
  usePolicy,
} from './policy';
import { Signed } from './signature';

const TABS = [
  { id: 'document', label: 'Document' },
  { id: 'status', label: 'In force' },
  { id: 'history', label: 'History' },
  { id: 'explain', label: 'Explain a call', needsService: true },
  { id: 'effective', label: 'Effective', needsService: true },
];

export function PolicyPage({ scope }: { scope: Scope }) {
  const { namespace, service } = scope;
  const policy = usePolicy(scope);
  const status = useLive('/v1/policies/{service}/status', paramsOf(scope));
  const denied = useDenied(scope);
  const tabs = TABS.filter(({ needsService }) => !(needsService && isDefaults(scope)));
  const [wanted] = useParam('tab', 'document');
  const tab = tabs.some(({ id }) => id === wanted) ? wanted : 'document';
  const [draft, setDraft] = useDraft(scope);
  const [dialog, setDialog] = useState<'delete' | 'force'>();
  const stored = storedOf(policy.data);
  const split = policy.data?.split;
  const forcing: Change = (options, signal) => applying(scope, stored.text)({ ...options, force: true }, signal);
  const onApplied = async () => {
    await policy.refetch();
    setDraft(undefined);
  };
  const common = { scope, stored, danger: true, onClose: () => setDialog(undefined) };
  return (
    <Page
      title={<ServiceName namespace={namespace} name={service} />}
      documentTitle={`Policy of ${nameOf(scope)}`}
      crumbs={[{ label: 'Policies', href: '/policies' }]}
      description={policy.data !== undefined && <Origin scope={scope} policy={policy.data} />}
      badges={
        <>
          {policy.data && status.data && <InForceBadge status={status.data} />}
          {draft && <Badge tone="info">changes not applied</Badge>}
        </>
      }
      actions={
        <>
          {!isDefaults(scope) && <ServiceLinks {...scope} current="policy" />}
          {stored.revision > 0 && (
            <Button denied={denied} onClick={() => setDialog('delete')}>
              Delete
            </Button>
          )}
        </>
      }
    >
      {split && (
        <Notice tone="info" title={`A rollout gives ${split.subset} ${split.percent}% of route ${split.route}`}>
          <div className="spread">
            <span>That overrides the document's weights until you change the route's targets, weights or subsets.</span>
            <Button small denied={denied} onClick={() => setDialog('force')}>
              Use the document's weights
            </Button>
          </div>
        </Notice>
      )}
      <Tabs label="Policy" tabs={tabs} value={tab} reset={['revision']} />
      <Loaded query={policy}>
        {(found) => (
          <>
            {tab === 'document' && <Editor {...{ scope, stored, draft, onApplied }} onDraft={setDraft} />}
            {tab === 'status' && <Loaded query={status}>{(data) => <InForce scope={scope} status={data} />}</Loaded>}
            {tab === 'history' && <History scope={scope} stored={stored} />}
            {tab === 'explain' && <Explain scope={scope} draft={draft?.text} />}
            {tab === 'effective' && <Effective policy={found} />}
          </>
        )}
      </Loaded>
      {dialog === 'delete' && (
        <ChangeDialog
          {...common}
          title={`Delete the policy of ${nameOf(scope)}`}
          confirm="Delete"
          after=""
          change={deleting(scope)}
        />
      )}
      {dialog === 'force' && (
        <ChangeDialog
          {...common}
          title="Drop the rollout's split"
          confirm="Use the document's weights"
          after={stored.text}
          change={forcing}
        />
      )}
    </Page>
  );
}

/** Where the settings come from. */
function Origin({ scope, policy }: { scope: Scope; policy: Schema<'Policy'> | null }) {
  return (
    <>
      {isDefaults(scope) && "Defaults for every service of the namespace; a service's own policy overrides them. "}
      {policy?.at_ms ? (
        <>
          Revision {policy.revision}, applied <Signed {...policy} at_ms={policy.at_ms} />.
        </>
      ) : (
        'There is no document yet.'
      )}
      {!isDefaults(scope) && Boolean(policy?.defaults_revision) && (
        <>
          {' '}
          The <Link href={links.policy(scope.namespace, '*')}>namespace's defaults</Link> apply where it sets nothing.
        </>
      )}
    </>
  );
}

function Effective({ policy }: { policy: Schema<'Policy'> | null }) {
  return (
    <Card title="Effective policy" description="What SDKs receive: the defaults, the document and a rollout's split.">
      {policy ? (
        <CodeEditor label="Effective policy" language="json" value={JSON.stringify(policy.effective, null, 2)} />
      ) : (
        <Empty title="No policy applies">Callers use the settings in their code. Write a document to steer them.</Empty>
      )}
    </Card>
  );
}
