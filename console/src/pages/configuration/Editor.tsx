// The Document tab: the content, its settings and secrets, their check, and the way to publish them.

import { useState } from 'react';
import { useLiveQuery } from '../../api';
import { POLL_MS } from '../../api/queries';
import { CodeEditor } from '../../editor';
import { useUnsaved } from '../../lib/unsaved';
import { Button, Card, Field, Loaded, Notice, Text } from '../../ui';
import { Verdict } from '../policies/Verdict';
import { DraftConflict, EditConflict } from './conflicts';
import {
  type Document,
  FORMATS,
  nameOf,
  newestOf,
  overtakerOf,
  readDeleted,
  readSource,
  type Scope,
  type Source,
  useDenied,
  type useStatus,
} from './document';
import { type Edit, editOf, type Fields, isChanged, publicationOf, secretNames, useCheck } from './edit';
import { PublishDialog } from './PublishDialog';

const BOM = '\ufeff';

interface Props {
  scope: Scope;
  status: ReturnType<typeof useStatus>;
}

/** The edit is held above the form, which goes away while the user may not read the document. */
export function Editor({ scope, status }: Props) {
  const [edit, setEdit] = useState<Edit>();
  const isDirty = edit !== undefined && isChanged(edit);
  useUnsaved(isDirty);
  const document = status.data?.document;
  const newest = newestOf(document);
  const deleted = newest ? undefined : document?.deleted;
  const source = useLiveQuery(
    // After a purge, the numbers start again.
    ['config source', scope, newest?.version, newest?.author.at_ms, deleted?.at_ms],
    (signal) => (deleted ? readDeleted(scope, signal) : readSource(scope, newest?.version ?? 0, signal)),
    { interval: (failed) => (failed ? POLL_MS : 30_000), keepPrevious: true, enabled: status.data !== undefined },
  );
  return (
    <>
      {isDirty && [status, source].some(({ error }) => error?.status === 403) && (
        <Notice>Your changes are kept, and return when you may read the document again.</Notice>
      )}
      <Loaded query={status}>
        {() => (
          <Loaded query={source}>
            {(stored) => <Form {...{ scope, document, stored, edit }} refresh={status.refetch} onEdit={setEdit} />}
          </Loaded>
        )}
      </Loaded>
    </>
  );
}

interface FormProps {
  scope: Scope;
  document: Document | undefined;
  /** Resolves when `document` is current. */
  refresh: () => Promise<unknown>;
  stored: Source;
  edit: Edit | undefined;
  onEdit: (edit: Edit | undefined) => void;
}

function Form({ scope, document, refresh, stored, edit: typed, onEdit }: FormProps) {
  const denied = useDenied(scope);
  const [isReviewing, setReviewing] = useState(false);
  const edit = typed && isChanged(typed) ? typed : undefined;
  const shown = edit ?? (typed?.base === stored ? typed : editOf(stored));
  const change = (fields: Partial<Fields>) => onEdit({ ...shown, ...fields });
  const check = useCheck(scope, edit);
  const isBehind = shown.base.version !== stored.version;
  const overtaker = stored.version === document?.draft?.version && overtakerOf(document)?.version;
  const obstacle =
    denied ||
    (!edit && 'Change the document first') ||
    (isBehind && 'Merge the other change first') ||
    (check.isCurrent && check.problems.length > 0 && 'Correct the problems first');
  // The mark stays out of the editor, where a line could be typed in front of it.
  const mark = shown.content.startsWith(BOM) ? BOM : '';
  return (
    <>
      {isBehind && !isReviewing && <EditConflict edit={shown} stored={stored} onEdit={onEdit} />}
      {!isBehind && overtaker && shown.merged !== overtaker && (
        <DraftConflict
          {...{ scope, denied, onEdit }}
          edit={shown}
          from={shown.merged ?? document?.draft?.base ?? 0}
          to={overtaker}
        />
      )}
      <div className="policies-columns">
        <Card
          title={
            shown.base.version === 0
              ? 'New version'
              : `Version ${shown.base.version}${document?.draft?.version === shown.base.version ? ' (draft)' : ''}`
          }
          description={denied && `Read-only. ${denied}.`}
          actions={
            <>
              {edit && <Button onClick={() => onEdit(undefined)}>Discard changes</Button>}
              <Button variant="primary" denied={obstacle} onClick={() => setReviewing(true)}>
                Review and publish
              </Button>
            </>
          }
        >
          <CodeEditor
            label={`Content of ${nameOf(scope)}`}
            language={shown.format === 'yaml' || shown.format === 'json' ? shown.format : 'text'}
            value={shown.content.slice(mark.length)}
            onChange={denied ? undefined : (text) => change({ content: mark + text })}
            problems={check.problems}
          />
        </Card>
        <div className="stack">
          {!denied && (
            <Verdict title="Check" check={check} isEdited={edit !== undefined}>
              {!edit && <p className="muted">As you type, the server checks the syntax and the schema.</p>}
              {edit && check.problems.length === 0 && <p className="muted">Nothing is stored until you publish.</p>}
            </Verdict>
          )}
          <Secrets scope={scope} edit={shown} onChange={change} />
          <Settings edit={shown} onChange={denied ? undefined : change} />
        </div>
      </div>
      {isReviewing && (
        <PublishDialog
          scope={scope}
          document={document}
          stored={stored}
          publication={{ ...publicationOf(shown), if_version: shown.base.version }}
          onPublished={async () => {
            await refresh();
            onEdit(undefined);
          }}
          onClose={() => setReviewing(false)}
        />
      )}
    </>
  );
}

type OnChange = (fields: Partial<Fields>) => void;

function Settings({ edit, onChange }: { edit: Edit; onChange: OnChange | undefined }) {
  return (
    <Card title="Settings">
      <Field label="Format">
        <select
          disabled={!onChange}
          value={edit.format}
          onChange={(event) => onChange?.({ format: event.target.value })}
        >
          {FORMATS.map((format) => (
            <option key={format}>{format}</option>
          ))}
        </select>
      </Field>
      <Field label="Inherits" hint="Documents, separated by commas. A later one overrides an earlier one.">
        <input
          readOnly={!onChange}
          autoCapitalize="off"
          spellCheck={false}
          value={edit.inherits}
          onChange={(event) => onChange?.({ inherits: event.target.value })}
        />
      </Field>
      <details className="configuration-schema" open={edit.base.schema !== ''}>
        <summary>JSON Schema</summary>
        <CodeEditor
          label="Schema"
          language="yaml"
          value={edit.schema}
          onChange={onChange && ((schema) => onChange({ schema }))}
        />
      </details>
    </Card>
  );
}

/** A password field would drop the line breaks of a pasted key. A value of one line never ends in one. */
function Secrets({ scope, edit, onChange }: { scope: Scope; edit: Edit; onChange: OnChange }) {
  const denied = [useDenied(scope), useDenied(scope, 'secrets')].find(Boolean);
  const names = secretNames(edit.content);
  const values = new Map(Object.entries(edit.secrets));
  return (
    <Card title="Secrets" description={names.length > 0 && (denied ? `${denied}.` : 'A stored value is never shown.')}>
      {names.length === 0 && (
        <p className="muted">
          To keep a value secret, write <code>{`\${secret:NAME}`}</code> in its place.
        </p>
      )}
      {names.map((name) => (
        <Field key={name} label={<Text mono>{name}</Text>}>
          <textarea
            className="configuration-secret"
            rows={1}
            autoComplete="off"
            autoCapitalize="off"
            spellCheck={false}
            disabled={!!denied}
            placeholder={edit.base.secrets.includes(name) ? 'unchanged' : 'not set'}
            value={values.get(name) ?? ''}
            onKeyDown={(event) => event.key === 'Enter' && event.preventDefault()}
            onChange={({ target }) =>
              onChange({ secrets: { ...edit.secrets, [name]: target.value.replace(/^(.*)\n+$/, '$1') } })
            }
          />
        </Field>
      ))}
    </Card>
  );
}
