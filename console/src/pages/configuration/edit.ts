// The user's unpublished changes, and their check by the server. They can hold secrets, so they stay in memory.

import { merge } from 'node-diff3';
import { useEffect, useId, useMemo, useState } from 'react';
import { ApiError, type Schema, useLiveQuery } from '../../api';
import type { Problem } from '../../editor';
import { unresolved } from '../policies/draft';
import { nameOf, publish, type Scope, type Source } from './document';

const TYPING_PAUSE_MS = 300;

export interface Fields {
  content: string;
  schema: string;
  format: string;
  /** Separated by commas. */
  inherits: string;
  /** New values by name. An empty one keeps the stored value. */
  secrets: Record<string, string>;
  /** For a draft: the newer version that the user has merged into it. */
  merged?: number;
}

export interface Edit extends Fields {
  /** The version that the user began with. A publication compares its number. */
  base: Source;
}

export function editOf(base: Source): Edit {
  const { content, schema, format, inherits } = base;
  return { base, content, schema, format, inherits: inherits.join(', '), secrets: {} };
}

export const secretNames = (content: string): string[] => [
  ...new Set(Array.from(content.matchAll(/\$\{secret:([^\s}]+)\}/g), ([, name = '']) => name)),
];

export function publicationOf({
  content,
  schema,
  format,
  inherits,
  secrets,
  merged,
}: Fields): Schema<'ConfigPublication'> {
  const used = secretNames(content);
  return {
    content,
    schema,
    format,
    inherits: inherits.split(/[\s,]+/).filter(Boolean),
    secrets: Object.fromEntries(Object.entries(secrets).filter(([name, value]) => value && used.includes(name))),
    merged_version: merged,
  };
}

export const isChanged = (edit: Edit): boolean =>
  JSON.stringify(publicationOf(edit)) !== JSON.stringify(publicationOf(editOf(edit.base)));

/** Moves an edit to the version that somebody has stored meanwhile. */
export function rebase(edit: Edit, stored: Source): Edit {
  return { ...(stored.version === 0 ? edit : withChanges(edit, edit.base, stored)), base: stored, merged: undefined };
}

/** A three-way merge. Lines that both changed are kept twice, between markers as in Git. */
export function withChanges(edit: Edit, before: Source, after: Source): Edit {
  const [base, theirs] = [editOf(before), editOf(after)];
  const label = { a: 'yours', b: `version ${after.version}` };
  const text = (field: 'content' | 'schema') =>
    merge(edit[field].split('\n'), base[field].split('\n'), theirs[field].split('\n'), { label }).result.join('\n');
  const setting = (field: 'format' | 'inherits') => (edit[field] === base[field] ? theirs : edit)[field];
  return {
    ...edit,
    content: text('content'),
    schema: text('schema'),
    format: setting('format'),
    inherits: setting('inherits'),
  };
}

/** The server writes `NAME: line 1: PROBLEM; line 2: PROBLEM; in PARENT, line 3: PROBLEM`. */
function problemsOf(scope: Scope, message: string): Problem[] {
  const name = `${nameOf(scope)}: `;
  const all = message.startsWith(name) ? message.slice(name.length).split(/; (?=line \d|in \S+, )/) : [message];
  return all.map((text) => {
    const [prefix = '', line] = /^line (\d+)[:,] /.exec(text) ?? [];
    return { line: line ? Number(line) : null, message: text.slice(prefix.length) };
  });
}

async function check(scope: Scope, edit: Edit, signal: AbortSignal): Promise<Problem[]> {
  const conflicts = unresolved(edit.content);
  if (conflicts.length > 0) return conflicts;
  try {
    // A draft is allowed in every state of the document.
    await publish(scope, publicationOf(edit), { draft: true, dry_run: true }, signal);
    return [];
  } catch (error) {
    const isVerdict = error instanceof ApiError && ['invalid_argument', 'failed_precondition'].includes(error.code);
    if (isVerdict) return problemsOf(scope, error.message);
    throw error;
  }
}

/** The latest problems stay while the next check is in flight. */
export function useCheck(scope: Scope, edit: Edit | undefined) {
  const [settled, setSettled] = useState({ edit, count: 0 });
  useEffect(() => {
    const timer = setTimeout(() => setSettled(({ count }) => ({ edit, count: count + 1 })), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [edit]);
  const isSettled = settled.edit === edit;
  // The key has a count instead of the edit, so that the cache keeps no secret.
  const query = useLiveQuery(
    ['config check', useId(), settled.count],
    async (signal) => (settled.edit ? check(scope, settled.edit, signal) : []),
    { interval: 10_000, keepPrevious: true },
  );
  const found = edit && query.data;
  const problems = useMemo(() => found ?? [], [found]);
  return { problems, isCurrent: isSettled && query.isSuccess && !query.isPlaceholderData, error: edit && query.error };
}
