// The difference between two versions: their settings, schemas and contents.

import { api, call, useLiveQuery } from '../../api';
import { DiffView } from '../../editor';
import { Loaded, Text } from '../../ui';
import { paramsOf, readSource, type Scope, type Source } from './document';

type Texts = Partial<Pick<Source, 'content' | 'schema'>>;

/** The server's `diff` starts with a line for each changed setting, secret and inherited value. */
export function Changes({ before, after, diff }: { before: Texts; after: Texts; diff: string }) {
  const settings = (diff.split(/^--- /m)[0] ?? '').split('\n').filter(Boolean);
  return (
    <>
      {settings.length > 0 && (
        <ul className="policies-list" aria-label="Changed settings">
          {settings.map((line) => (
            <li key={line}>
              <Text mono>{line}</Text>
            </li>
          ))}
        </ul>
      )}
      <DiffView label="Changes of the content" before={before.content ?? ''} after={after.content ?? ''} />
      {before.schema !== after.schema && (
        <>
          <strong>Schema</strong>
          <DiffView label="Changes of the schema" before={before.schema ?? ''} after={after.schema ?? ''} />
        </>
      )}
    </>
  );
}

/** By default, `from` is the version that was current when `to` was written. */
export function VersionChanges({ scope, from, to }: { scope: Scope; from?: number; to: number }) {
  const changes = useLiveQuery(
    ['config diff', scope, from, to],
    async (signal) => {
      const found = await call(
        api.GET('/v1/configs/{document}/diff', { params: paramsOf(scope, { from, to }), signal }),
      );
      const [before, after] = await Promise.all([readSource(scope, found.from, signal), readSource(scope, to, signal)]);
      return { before, after, diff: found.diff };
    },
    { interval: false },
  );
  return (
    <Loaded query={changes}>
      {(data) => (
        <>
          <p className="muted small">
            {data.before.version > 0 ? `From version ${data.before.version} to ${to}` : `All of version ${to}`}
          </p>
          <Changes {...data} />
        </>
      )}
    </Loaded>
  );
}
