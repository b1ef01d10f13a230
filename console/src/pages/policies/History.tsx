// A policy's revisions, what each one changed, and the rollback to one.

import { useState } from 'react';
import { api, call, type Schema, useLive, useLiveQuery } from '../../api';
import { DiffView } from '../../editor';
import { hrefWith, useParam } from '../../lib/url';
import { Badge, Button, Card, Empty, ErrorNotice, Link, Loaded, Table, Text, Time } from '../../ui';
import { ChangeDialog } from './ChangeDialog';
import { nameOf, orNull, paramsOf, rollingBack, type Scope, type Stored, useDenied } from './policy';
import { authorOf } from './signature';

type Revision = Schema<'PolicyRevision'>;

interface Props {
  scope: Scope;
  stored: Stored;
}

export function History({ scope, stored }: Props) {
  const history = useLiveQuery(['policy history', scope], (signal) =>
    orNull(call(api.GET('/v1/policies/{service}/history', { params: paramsOf(scope), signal }))),
  );
  return (
    <Loaded query={history}>
      {(data) => <Revisions scope={scope} stored={stored} revisions={data?.revisions ?? []} />}
    </Loaded>
  );
}

function Revisions({ scope, stored, revisions }: Props & { revisions: Revision[] }) {
  const [wanted] = useParam('revision', '');
  const [target, setTarget] = useState<Stored>();
  const selected = revisions.find(({ revision }) => String(revision) === wanted) ?? revisions[0];
  if (!selected) {
    return (
      <Card>
        <Empty title="No revisions">Each change that you apply is listed here, and can be rolled back.</Empty>
      </Card>
    );
  }
  const link = ({ revision }: Revision) => hrefWith({ revision });
  return (
    <div className="policies-halves">
      <Card flush title="Revisions" description="The last 20 earlier ones are kept.">
        <Table
          label="Revisions"
          rows={revisions}
          rowKey={({ revision }) => String(revision)}
          selected={(one) => one === selected}
          columns={[
            {
              header: 'Revision',
              cell: (one) => (
                <span className="nowrap">
                  <Link href={link(one)}>Revision {one.revision}</Link>{' '}
                  {one.revision === stored.revision && <Badge tone="ok">current</Badge>}
                </span>
              ),
            },
            {
              header: 'Change',
              cell: ({ action, why }) => <Text>{why ? `${action}: ${why}` : action}</Text>,
            },
            { header: 'By', wide: true, cell: (one) => <Text>{authorOf(one)}</Text> },
            { header: 'When', cell: ({ at_ms }) => <Time ms={at_ms} /> },
          ]}
        />
      </Card>
      <Details
        key={selected.revision}
        scope={scope}
        revision={selected}
        previous={revisions[revisions.indexOf(selected) + 1]}
        onRollBack={selected === revisions[0] ? undefined : setTarget}
      />
      {target && (
        <ChangeDialog
          title={`Roll ${nameOf(scope)} back to revision ${target.revision}`}
          confirm="Roll back"
          danger
          scope={scope}
          stored={stored}
          after={target.text}
          change={rollingBack(scope, target.revision)}
          onClose={() => setTarget(undefined)}
        />
      )}
    </div>
  );
}

/** Empty for a deletion and for no revision; undefined while it loads. */
function useText(scope: Scope, revision: Revision | undefined) {
  const enabled = revision !== undefined && !revision.deleted;
  const query = useLive('/v1/policies/{service}', paramsOf(scope, { revision: revision?.revision }), {
    enabled,
    interval: false,
    keepPrevious: false,
  });
  return { text: enabled ? query.data?.text : '', error: query.error };
}

interface DetailsProps {
  scope: Scope;
  revision: Revision;
  previous: Revision | undefined;
  onRollBack: ((target: Stored) => void) | undefined;
}

function Details({ scope, revision, previous, onRollBack }: DetailsProps) {
  const denied = useDenied(scope);
  const [before, { text, error }] = [useText(scope, previous), useText(scope, revision)];
  const failure = error ?? before.error;
  return (
    <Card
      title={`Revision ${revision.revision}`}
      description={previous ? `Its changes to revision ${previous.revision}` : 'The oldest that is kept'}
      actions={
        onRollBack &&
        text !== undefined && (
          <Button denied={denied} onClick={() => onRollBack({ revision: revision.revision, text })}>
            Roll back to this
          </Button>
        )
      }
    >
      {failure && <ErrorNotice error={failure} />}
      {before.text !== undefined && text !== undefined && (
        <DiffView label={`Changes of revision ${revision.revision}`} before={before.text} after={text} />
      )}
    </Card>
  );
}
