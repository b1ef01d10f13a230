// The rule for unsaved edits: the console asks before a link, the Back button, a reload or a logout discards one.

import { useEffect, useState } from 'react';
import { withStorage } from './storage';

/** The start of the keys of drafts, in the tab's storage. */
const DRAFT = 'quorate-draft ';
/** The start of the keys with which tabs tell each other that they have unsaved edits. A frozen tab could not respond. */
const MARK = 'quorate-unsaved ';
const ownMark = MARK + Math.random();

/** The editors whose text is only on the page. */
let editors = 0;

const keys = (storage: Storage, prefix: string) => Object.keys(storage).filter((key) => key.startsWith(prefix));
const hasUnsaved = () => editors > 0 || !!withStorage('sessionStorage', (storage) => keys(storage, DRAFT).length);

function mark(isSet = hasUnsaved()) {
  withStorage('localStorage', (storage) => (isSet ? storage.setItem(ownMark, '') : storage.removeItem(ownMark)));
}

addEventListener('pageshow', () => mark());
addEventListener('pagehide', () => mark(false));
addEventListener('beforeunload', (event) => {
  if (hasUnsaved()) event.preventDefault();
});

const here = () => ({ address: location.pathname + location.search, state: history.state });
let current = here();

// wouter dispatches these two.
for (const change of ['pushState', 'replaceState']) {
  addEventListener(change, () => {
    current = here();
  });
}

// The Back button cannot be cancelled, so it is undone before the router sees it.
addEventListener(
  'popstate',
  (event) => {
    if (here().address === current.address || mayLeave()) {
      current = here();
    } else {
      event.stopImmediatePropagation();
      history.pushState(current.state, '', current.address);
    }
  },
  { capture: true },
);

export function useUnsaved(isDirty: boolean) {
  useEffect(() => {
    if (!isDirty) return;
    editors += 1;
    mark();
    return () => {
      editors -= 1;
      mark();
    };
  }, [isDirty]);
}

/** An edit without secrets. It is kept in the tab's storage, so that it survives a look at another page and a reload. */
export function useKeptDraft<Draft>(name: string) {
  const [key] = useState(DRAFT + name);
  const [draft, setDraft] = useState<Draft | undefined>(
    () => withStorage('sessionStorage', (storage) => JSON.parse(storage.getItem(key) ?? 'null')) ?? undefined,
  );
  const [isKept, setKept] = useState(true);
  useEffect(() => {
    const hasStored = withStorage('sessionStorage', (storage) => {
      if (draft) storage.setItem(key, JSON.stringify(draft));
      else storage.removeItem(key);
      return true;
    });
    setKept(!!hasStored);
    mark();
  }, [key, draft]);
  useUnsaved(draft !== undefined && !isKept);
  return [draft, setDraft] as const;
}

/** Asks the user if leaving the page would discard an edit. */
export function mayLeave(): boolean {
  return editors === 0 || confirm('Discard your unsaved changes?');
}

/** Asks the user if any tab has an edit or a draft, because a logout clears them all. */
export function mayLogOut(): boolean {
  const others = withStorage('localStorage', (storage) => keys(storage, MARK).some((key) => key !== ownMark));
  const where = others ? ', also those in other tabs' : '';
  return !(hasUnsaved() || others) || confirm(`Log out, and discard your unsaved changes${where}?`);
}

/** Deletes the tab's drafts. Also deletes all marks, since a tab that has crashed leaves its own. */
export function forgetEdits() {
  withStorage('sessionStorage', (storage) => storage.clear());
  withStorage('localStorage', (storage) => keys(storage, MARK).map((key) => storage.removeItem(key)));
}
