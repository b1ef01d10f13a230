// Removes a user's data from the tab, after a logout or when another user has logged in.

import { useEffect, useState } from 'react';
import { createStore } from '../lib/store';
import { forgetEdits } from '../lib/unsaved';

const isLoggedOut = createStore(false);

// The tabs share one cookie, so a logout concerns them all.
const logouts = new BroadcastChannel('quorate-logout');
logouts.onmessage = () => isLoggedOut.set(true);

export function endSession() {
  logouts.postMessage(null);
  isLoggedOut.set(true);
}

/** Whether the session is over. The caller then renders nothing, so that no unsaved edit can stop the reload. */
export function useSessionEnd(user: string | null | undefined): boolean {
  const [firstUser, setFirstUser] = useState(user);
  if (user && !firstUser) setFirstUser(user);
  const hasEnded = isLoggedOut.useValue() || (!!user && !!firstUser && user !== firstUser);
  useEffect(() => {
    if (!hasEnded) return;
    forgetEdits();
    location.reload();
  }, [hasEnded]);
  return hasEnded;
}
