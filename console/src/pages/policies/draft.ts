// The user's unapplied text, and how it takes in a change that somebody else made meanwhile.

import { merge } from 'node-diff3';
import { useMe } from '../../api';
import type { Problem } from '../../editor';
import { useKeptDraft } from '../../lib/unsaved';
import { nameOf, type Scope, type Stored } from './policy';

export interface Draft {
  /** The document that the user began with. Applying compares its revision. */
  base: Stored;
  text: string;
}

export function useDraft(scope: Scope) {
  // The name has the user, so that a draft never passes to another one who logs in over this page.
  return useKeptDraft<Draft>(`policy ${nameOf(scope)} ${useMe().user ?? ''}`);
}

/** A three-way merge by lines. Lines that both changed are kept twice, between markers as in Git. */
export function rebase({ base, text }: Draft, stored: Stored): Draft | undefined {
  if (stored.revision === 0) return { base: stored, text };
  const lines = (document: string) => document.trimEnd().split('\n');
  const label = { a: 'yours', b: `revision ${stored.revision}` };
  const { result } = merge(lines(text), lines(base.text), lines(stored.text), { label });
  const merged = `${result.join('\n')}\n`;
  return merged === stored.text ? undefined : { base: stored, text: merged };
}

export function unresolved(text: string): Problem[] {
  const message = 'both changed these lines; keep what should apply, and delete the three marker lines';
  return text.split('\n').flatMap((line, index) => (line.startsWith('<<<<<<<') ? [{ line: index + 1, message }] : []));
}
