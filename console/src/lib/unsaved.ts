// Warns before unsaved edits are lost.

import { useEffect } from 'react';

let editors = 0;

addEventListener('beforeunload', (event) => {
  if (editors > 0) event.preventDefault();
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
    return () => {
      editors -= 1;
    };
  }, [isDirty]);
}

/** Asks the user if there are unsaved edits. */
export function mayLeave(): boolean {
  return editors === 0 || confirm('Discard your unsaved changes?');
}
