// The search inside documents: each document that mentions a text, with its matching lines.

import { api, call, type Schema, useLiveQuery } from '../../api';
import { count } from '../../lib/format';
import { links, useCursor } from '../../lib/url';
import { Card, Empty, Link, Loaded, Notice, Pager, ServiceName, Text } from '../../ui';
import { VersionBadge } from './badges';
import { nameOf } from './document';
import './matches.css';

const PAGE_SIZE = 20;

interface Search {
  namespace: string;
  text: string;
  matchCase: boolean;
}

/** Fills one page. The server ends a response early to bound its work, even before the first match. */
async function find({ namespace, text, matchCase }: Search, after: string | undefined, signal: AbortSignal) {
  const found: Schema<'ConfigMatches'> = { documents: [], next: after, filtered: false, encrypted: 0 };
  do {
    const limit = PAGE_SIZE - found.documents.length;
    const query = { namespace, text, match_case: matchCase, limit, after: found.next };
    const page = await call(api.GET('/v1/search/configs', { params: { query }, signal }));
    found.documents.push(...page.documents);
    found.encrypted += page.encrypted;
    found.filtered = page.filtered;
    found.next = page.next;
  } while (found.next && found.documents.length < PAGE_SIZE);
  return found;
}

export function Matches(search: Search) {
  const cursor = useCursor();
  const enabled = search.text !== '';
  // A search reads every document, which is too much work to poll.
  const result = useLiveQuery(['config search', search, cursor.after], (signal) => find(search, cursor.after, signal), {
    enabled,
    interval: false,
  });
  if (!enabled) {
    return (
      <Card>
        <Empty title="Search inside documents" icon="search" command="quorate config search db1.internal -n '*'">
          Type a host name or any other text. The values of secrets are never searched.
        </Empty>
      </Card>
    );
  }
  return (
    <Loaded query={result}>
      {({ documents, next, filtered, encrypted }) => (
        <>
          {next && <Notice title="This result is incomplete">Choose Next to search the remaining documents.</Notice>}
          <Card flush>
            {documents.length === 0 ? (
              <Empty title={cursor.after ? 'No further document has this text' : 'No document has this text'}>
                The search looks at the versions in use and at drafts, without the values of secrets.
              </Empty>
            ) : (
              <ul className="matches" aria-label="Matching documents">
                {documents.map((document) => (
                  <Match key={nameOf(document)} document={document} />
                ))}
              </ul>
            )}
            <Pager cursor={cursor} next={next} shown={documents.length} />
          </Card>
          {encrypted > 0 && <p className="muted small">Encrypted documents were not searched: {count(encrypted)}.</p>}
          {filtered && <p className="muted small">Only the documents that your roles may read are searched.</p>}
        </>
      )}
    </Loaded>
  );
}

function Match({ document: { namespace, name, versions } }: { document: Schema<'ConfigMatch'> }) {
  return (
    <li className="stack">
      <ServiceName namespace={namespace} name={name} href={links.document(namespace, name)} />
      {versions.map(({ version, state, lines, total_lines }) => (
        <div key={version}>
          <div className="row small">
            <Link href={links.document(namespace, name, { tab: 'history', version })}>Version {version}</Link>
            <VersionBadge version={{ state }} />
            {total_lines > lines.length && (
              <span className="muted">
                The first {lines.length} of {count(total_lines)} matching lines
              </span>
            )}
          </div>
          <div className="matches-lines mono">
            {lines.map((line) => (
              <Line key={line.number} {...line} />
            ))}
          </div>
        </div>
      ))}
    </li>
  );
}

function Line({ number, text, start, end }: Schema<'ConfigLineMatch'>) {
  // The positions count code points, and a string's indices do not.
  const letters = [...text];
  return (
    <>
      <span className="muted">{number}</span>
      <span>
        <Text>{letters.slice(0, start).join('').trimStart()}</Text>
        <mark>
          <Text>{letters.slice(start, end).join('')}</Text>
        </mark>
        <Text>{letters.slice(end).join('')}</Text>
      </span>
    </>
  );
}
