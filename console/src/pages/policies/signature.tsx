// Who made a change, when, and why.

import { Field, Text, Time } from '../../ui';

interface Author {
  /** The user who was logged in. */
  user?: string;
  /** What the client stated. */
  by?: string;
}

export const authorOf = ({ user, by }: Author): string => user || by || '';

export function Signed({ at_ms, ...signature }: Author & { at_ms: number }) {
  const author = authorOf(signature);
  return (
    <>
      <Time ms={at_ms} />
      {author && <Text>{` by ${author}`}</Text>}
    </>
  );
}

export function ReasonField({ value, onChange }: { value: string; onChange: (why: string) => void }) {
  return (
    <Field label="Reason" hint="Optional. It is kept in the history and the audit log.">
      <input maxLength={512} value={value} onChange={(event) => onChange(event.target.value)} />
    </Field>
  );
}
