// The form for a new key. It never overwrites one that exists.

import { type FormEvent, useState } from 'react';
import { useAction, useCan, useLive, useLostResponse } from '../../api';
import { type AnyBytes, asParams, fromBytes, identity, spelled, toBytes } from '../../lib/anyBytes';
import { useUnsaved } from '../../lib/unsaved';
import { navigate } from '../../lib/url';
import { Button, Card, ErrorNotice, Field, Link, Notice, Page } from '../../ui';
import { draftOf, draftValue, isSame } from './formats';
import { Reason } from './notes';
import { folderHref, keyHref, Name, trail } from './paths';
import { putKey } from './requests';
import { ValueInput } from './values';

export function NewKey({ prefix }: { prefix: AnyBytes }) {
  const can = useCan();
  // A prefix that an input cannot hold stays fixed in front of it.
  const isTypable = typeof prefix === 'string' && !/[\r\n]/.test(prefix);
  const [typed, setTyped] = useState(isTypable ? prefix : '');
  const [draft, setDraft] = useState(draftOf(''));
  const [why, setWhy] = useState('');
  const name = isTypable ? typed : fromBytes(toBytes({ hex: identity(prefix) + identity(typed) }));
  const value = draftValue(draft);
  const isAllowed = can.key('write', toBytes(name)) && can.key('read', toBytes(name));
  const create = useAction((input: { name: AnyBytes; value: AnyBytes }) => putKey(input.name, input.value, 0, why), {
    success: (_, input) => `Created ${spelled(input.name)}`,
    onSuccess: (_, input) => navigate(keyHref(input.name), { replace: true }),
  });
  useUnsaved(draft.text !== '');
  const sent = create.isError ? create.variables : undefined;
  const stored = useLive('/v1/key', { query: asParams('key', sent?.name ?? '') }, { enabled: !!sent }).data;
  // After further typing, the form stays open.
  const isStored = !!stored && value !== null && isSame(stored.key, name) && isSame(stored.value, value);
  useLostResponse(create, isStored, () => navigate(keyHref(name), { replace: true }));

  function submit(event: FormEvent) {
    event.preventDefault();
    if (value !== null) create.mutate({ name, value });
  }

  const { crumbs, last } = trail(prefix);
  return (
    <Page
      title="New key"
      crumbs={prefix ? [...crumbs, { label: <Name value={last} />, href: folderHref(prefix) }] : crumbs}
    >
      <Card>
        <form className="stack" onSubmit={submit}>
          <Field
            label={
              isTypable ? (
                'Key'
              ) : (
                <>
                  Key, after <Name mono value={prefix} />
                </>
              )
            }
            hint={
              typed === typed.trim() ? 'Slashes form folders.' : 'The key starts or ends with a space, which is kept.'
            }
          >
            <input
              className="mono"
              // biome-ignore lint/a11y/noAutofocus: the form is the whole page
              autoFocus
              autoCapitalize="off"
              spellCheck={false}
              value={typed}
              onChange={(event) => setTyped(event.target.value)}
            />
          </Field>
          <ValueInput draft={draft} onChange={setDraft} />
          <Reason value={why} onChange={setWhy} />
          {create.error?.code === 'conflict' && create.variables ? (
            <Notice tone="bad" title="This key already exists">
              Choose another name, or <Link href={keyHref(create.variables.name)}>open the existing key</Link>.
            </Notice>
          ) : (
            <ErrorNotice error={create.error} />
          )}
          <div className="row">
            <Button
              type="submit"
              variant="primary"
              busy={create.isPending}
              disabled={name === '' || value === null}
              denied={!isAllowed && 'Needs the read and write rights on this key'}
            >
              Create
            </Button>
            <Button href={folderHref(prefix)}>Cancel</Button>
          </div>
        </form>
      </Card>
    </Page>
  );
}
