// The user's unapplied text, and how it takes in a change that somebody else made meanwhile.

import { merge } from 'node-diff3';
import { useEffect, useState } from 'react';
import { useMe } from '../../api';
import type { Problem } from '../../editor';
import { nameOf, type Scope, type Stored } from './policy';

export interface Draft {
  /** The document that the user began with. Applying compares its revision. */
  base: Stored;
  text: string;
}

/** Kept in the tab's storage, so that it survives a look at another page, the Back button and a reload. */
export function useDraft(scope: Scope) {
  // The key is fixed, so that a draft never passes to another user who logs in over this page.
  const [key] = useState(`quorate-policy-draft ${nameOf(scope)} ${useMe().user ?? ''}`);
  const [draft, setDraft] = useState<Draft | undefined>(() => {
    try {
      return JSON.parse(sessionStorage.getItem(key) ?? 'null') ?? undefined;
    } catch {
      return undefined;
    }
  });
  useEffect(() => {
    try {
      if (draft) sessionStorage.setItem(key, JSON.stringify(draft));
      else sessionStorage.removeItem(key);
    } catch {
      // The browser blocks site data. The draft then lasts as long as this page.
    }
    if (!draft) return;
    const warn = (event: Event) => event.preventDefault();
    addEventListener('beforeunload', warn);
    return () => removeEventListener('beforeunload', warn);
  }, [key, draft]);
  return [draft, setDraft] as const;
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
