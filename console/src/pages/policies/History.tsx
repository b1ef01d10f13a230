// A policy's revisions, what each one changed, and the rollback to one.

import { useState } from 'react';
import { api, call, type Schema, useLive, useLiveQuery } from '../../api';
import { DiffView } from '../../editor';
import { hrefWith, links, useParam } from '../../lib/url';
import { Badge, Button, Card, Empty, ErrorNotice, Link, Loaded, Table, Text, Time } from '../../ui';
import { ChangeDialog } from './ChangeDialog';
import {
  deleting,
  nameOf,
  orNull,
  paramsOf,
  rollingBack,
  type Scope,
  type Stored,
  useDenied,
  useRollout,
} from './policy';
import { authorOf } from './signature';

type Revision = Schema<'PolicyRevision'>;

interface Props {
  scope: Scope;
  stored: Stored;
}

interface Entry {
  at_ms: number;
  change: string;
  /** Absent for a step of a rollout, which moves calls without a revision of the document. */
  revision?: number;
  author?: string;
}

function entriesOf(revisions: Revision[], events: Schema<'RolloutEvent'>[]): Entry[] {
  const entries: Entry[] = [
    ...revisions.map((one) => ({
      ...one,
      change: one.why ? `${one.action}: ${one.why}` : one.action,
      author: authorOf(one),
    })),
    ...events.toReversed().map(({ at_ms, percent, reason }) => ({
      at_ms,
      change: percent === null ? reason : `canary at ${percent}%: ${reason}`,
    })),
  ];
  return entries.sort((a, b) => b.at_ms - a.at_ms);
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
  const entries = entriesOf(revisions, useRollout(scope).data?.events ?? []);
  const selected = revisions.find(({ revision }) => String(revision) === wanted) ?? revisions[0];
  if (!selected) {
    return (
      <Card>
        <Empty title="No revisions">Each change that you apply is listed here, and can be rolled back.</Empty>
      </Card>
    );
  }
  return (
    <div className="policies-halves">
      <Card
        flush
        title="History"
        description="With the steps of the latest rollout. All policies share one counter of revisions."
      >
        <Table
          label="History"
          rows={entries}
          rowKey={({ at_ms, change }) => `${at_ms} ${change}`}
          selected={({ revision }) => revision === selected.revision}
          columns={[
            {
              header: 'Entry',
              cell: ({ revision }) =>
                revision === undefined ? (
                  <Link href={links.rollout(scope.namespace, scope.service)}>Rollout</Link>
                ) : (
                  <>
                    <Link className="nowrap" href={hrefWith({ revision })}>
                      Revision {revision}
                    </Link>{' '}
                    {revision === stored.revision && <Badge tone="ok">current</Badge>}
                  </>
                ),
            },
            { header: 'Change', cell: ({ change }) => <Text>{change}</Text> },
            { header: 'By', wide: true, cell: ({ author }) => <Text>{author}</Text> },
            { header: 'When', cell: ({ at_ms }) => <Time ms={at_ms} /> },
          ]}
        />
      </Card>
      <Details
        key={selected.revision}
        scope={scope}
        revision={selected}
        previous={revisions[revisions.indexOf(selected) + 1]}
        isNewest={selected === revisions[0]}
        onRollBack={setTarget}
      />
      {target && (
        <ChangeDialog
          title={`Roll ${nameOf(scope)} back to ${target.revision > 0 ? `revision ${target.revision}` : 'no policy'}`}
          confirm="Roll back"
          confirmEmpty="Roll back and let calls fail"
          danger
          scope={scope}
          stored={stored}
          after={target.text}
          change={target.revision > 0 ? rollingBack(scope, target.revision) : deleting(scope)}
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
  isNewest: boolean;
  /** The revision 0 stands for the time before the first. */
  onRollBack: (target: Stored) => void;
}

function Details({ scope, revision, previous, isNewest, onRollBack }: DetailsProps) {
  const denied = useDenied(scope);
  const [before, { text, error }] = [useText(scope, previous), useText(scope, revision)];
  const failure = error ?? before.error;
  const [label, to, restored] = isNewest
    ? ['Undo', previous?.revision ?? 0, before.text]
    : ['Roll back to this', revision.revision, text];
  return (
    <Card
      title={`Revision ${revision.revision}`}
      description={previous ? `Its changes to revision ${previous.revision}` : 'The oldest that is kept'}
      actions={
        restored !== undefined && (
          <Button denied={denied} onClick={() => onRollBack({ revision: to, text: restored })}>
            {label}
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
