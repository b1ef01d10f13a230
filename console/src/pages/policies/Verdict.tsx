// The result of the server's check of an editor's text.

import type { ReactNode } from 'react';
import type { Problem } from '../../editor';
import { plural } from '../../lib/format';
import { Badge, Card, ErrorNotice, Text } from '../../ui';

interface Props {
  title: string;
  check: { problems: Problem[]; isCurrent: boolean; error: unknown };
  isEdited: boolean;
  children: ReactNode;
}

export function Verdict({ title, check, isEdited, children }: Props) {
  const { problems, isCurrent, error } = check;
  let badge = <Badge tone="neutral">{error ? 'not checked' : 'checking'}</Badge>;
  if (isCurrent && problems.length > 0) badge = <Badge tone="bad">{plural(problems.length, 'problem')}</Badge>;
  else if (isCurrent) badge = <Badge tone="ok">valid</Badge>;
  return (
    <Card title={title} actions={<span role="status">{isEdited && badge}</span>}>
      <ErrorNotice error={error} />
      {problems.length > 0 && (
        <ul className="policies-list" aria-label="Problems">
          {problems.map(({ line, message }) => (
            <li key={`${line} ${message}`}>
              {line !== null && <strong className="tone-bad">Line {line}: </strong>}
              <Text>{message}</Text>
            </li>
          ))}
        </ul>
      )}
      {children}
    </Card>
  );
}
