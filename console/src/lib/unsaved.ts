// Warns before unsaved edits are lost.

import { useEffect } from 'react';

let editors = 0;

addEventListener('beforeunload', (event) => {
  if (editors > 0) event.preventDefault();
});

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
