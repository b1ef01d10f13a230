// A key's changes back to the last compaction, the value after each, and restoring one.

import { useState } from 'react';
import { type Schema, useAction, useLive } from '../../api';
import { type AnyBytes, asParams } from '../../lib/anyBytes';
import { bytes } from '../../lib/format';
import { hrefWith, useCursor, useParam } from '../../lib/url';
import { Button, Card, Confirm, Empty, Link, Loaded, Pager, Segmented, Table } from '../../ui';
import { Reason } from './notes';
import { putKey, useValueAt } from './requests';
import { ValueDiff, ValueView } from './values';

const PAGE = 15;
const VIEWS = [
  { value: 'change', label: 'Change' },
  { value: 'value', label: 'Whole value' },
];

interface Props {
  name: AnyBytes;
  /** Null if the key does not exist; undefined while that is not known. */
  latest: Schema<'KeyValue'> | null | undefined;
  denied: string | false;
}

function describe({ deleted, version }: Schema<'KeyChange'>): string {
  if (deleted) return 'Deleted';
  return version === 1 ? 'Created' : `Version ${version}`;
}

export function History(props: Props) {
  const cursor = useCursor();
  const [chosen] = useParam('revision');
  const history = useLive('/v1/key/history', {
    query: { ...asParams('key', props.name), limit: PAGE, after: cursor.after },
  });
  const newest = history.data?.changes.find((change) => !change.deleted)?.mod_revision;
  // The revision that is shown at first stays, also while newer ones arrive.
  const [first, setFirst] = useState<number>();
  if (!first && newest && history.isFetchedAfterMount) setFirst(newest);
  const revision = Number(chosen) || first;
  return (
    <Loaded query={history}>
      {({ changes, next, compacted_revision }) => (
        <div className="keys-columns is-reversed">
          <Card
            flush
            title="Changes"
            description={
              compacted_revision > 0 && `Values replaced up to revision ${compacted_revision} are compacted.`
            }
          >
            <Table
              label="Changes"
              rows={changes}
              rowKey={(change) => change.mod_revision}
              selected={(change) => change.mod_revision === revision}
              empty={<Empty title="No changes are kept" />}
              columns={[
                {
                  header: 'Revision',
                  cell: ({ deleted, mod_revision }) =>
                    deleted ? mod_revision : <Link href={hrefWith({ revision: mod_revision })}>{mod_revision}</Link>,
                },
                { header: 'Change', cell: describe },
                { header: 'Size', align: 'right', cell: (change) => !change.deleted && bytes(change.size) },
              ]}
            />
            <Pager cursor={cursor} next={next} />
          </Card>
          {revision && <Revision {...props} revision={revision} />}
        </div>
      )}
    </Loaded>
  );
}

function Revision({ name, latest, denied, revision }: Props & { revision: number }) {
  const [view, setView] = useParam('show', 'change', { reset: [] });
  const [restoring, setRestoring] = useState<Pick<RestoreProps, 'old' | 'current'>>();
  const shown = useValueAt(name, revision);
  const old = shown.data;
  const previous = useValueAt(name, old && old.version > 1 ? old.mod_revision - 1 : undefined);
  const isCurrent = latest?.mod_revision === revision;
  return (
    <Card
      title={`Revision ${revision}${isCurrent ? ' (current)' : ''}`}
      actions={
        <>
          {previous.data && <Segmented label="Show" options={VIEWS} value={view} onChange={setView} />}
          {old && latest !== undefined && !isCurrent && (
            <Button icon="undo" denied={denied} onClick={() => setRestoring({ old, current: latest })}>
              Restore
            </Button>
          )}
        </>
      }
    >
      <Loaded query={shown}>
        {({ value }) =>
          previous.data && view === 'change' ? (
            <ValueDiff label="Change" before={previous.data.value} after={value} />
          ) : (
            !previous.isLoading && <ValueView name={name} value={value} />
          )
        }
      </Loaded>
      {restoring && <Restore name={name} {...restoring} onClose={() => setRestoring(undefined)} />}
    </Card>
  );
}

interface RestoreProps {
  name: AnyBytes;
  old: Schema<'KeyValue'>;
  current: Schema<'KeyValue'> | null;
  onClose: () => void;
}

function Restore({ name, old, current, onClose }: RestoreProps) {
  const [why, setWhy] = useState(`restore revision ${old.mod_revision}`);
  const restore = useAction(() => putKey(name, old.value, current?.mod_revision ?? 0, why), {
    success: ({ revision }) => `Restored as revision ${revision}`,
  });
  return (
    <Confirm
      wide
      title={`Restore revision ${old.mod_revision}?`}
      confirm="Restore"
      onConfirm={() => restore.mutateAsync()}
      onClose={onClose}
    >
      <p>
        {current
          ? `Its value replaces that of revision ${current.mod_revision}${current.lease_id ? '; the key keeps its lease' : ''}.`
          : `The key is created again with this value${old.lease_id ? ', but without a lease, so it does not expire' : ''}.`}
      </p>
      <ValueDiff label="Effect" before={current?.value ?? ''} after={old.value} />
      <Reason value={why} onChange={setWhy} />
    </Confirm>
  );
}
