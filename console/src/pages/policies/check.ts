// Validates the editor's text as the user types, with a dry run at the server.

import { useEffect, useMemo, useState } from 'react';
import { ApiError, type Schema, useLiveQuery } from '../../api';
import type { Problem } from '../../editor';
import { unresolved } from './draft';
import { applying, type Scope } from './policy';

const TYPING_PAUSE_MS = 300;

interface Verdict {
  problems: Problem[];
  outcome?: Schema<'PolicyChanges'>;
}

/** The server lists one problem on each line of its message. */
function problemsOf(message: string): Problem[] {
  return message.split('\n').map((text) => {
    const [prefix = '', line] = /^line (\d+): /.exec(text) ?? [];
    return { line: line ? Number(line) : null, message: text.slice(prefix.length) };
  });
}

async function check(scope: Scope, text: string, signal: AbortSignal): Promise<Verdict> {
  const conflicts = unresolved(text);
  if (conflicts.length > 0) return { problems: conflicts };
  try {
    return { problems: [], outcome: await applying(scope, text)({ dry_run: true }, signal) };
  } catch (error) {
    if (error instanceof ApiError && error.code === 'invalid_argument') return { problems: problemsOf(error.message) };
    throw error;
  }
}

/** The latest verdict stays while the next one is on its way. A new `revision` repeats the check. */
export function useCheck(scope: Scope, text: string, revision: number, enabled: boolean) {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  const query = useLiveQuery(['policy check', scope, settled, revision], (signal) => check(scope, settled, signal), {
    enabled: enabled && settled === text,
    interval: 10_000,
    keepPrevious: true,
  });
  const verdict = enabled ? query.data : undefined;
  const problems = useMemo(() => verdict?.problems ?? [], [verdict?.problems]);
  const isCurrent = settled === text && query.isSuccess && !query.isPlaceholderData;
  return { problems, outcome: verdict?.outcome, isCurrent, error: enabled ? query.error : null };
}
