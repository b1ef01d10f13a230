// The session: the login, or the pages for the logged-in user.

import { useQuery } from '@tanstack/react-query';
import { Router } from 'wouter';
import { type ApiError, api, call } from '../api/client';
import { type Me, MeContext } from '../api/me';
import { ME, POLL_MS, useSteadyError } from '../api/queries';
import { mayLeave } from '../lib/unsaved';
import { BASE } from '../lib/url';
import { Dialog, ErrorNotice } from '../ui';
import { StaleContext } from '../ui/Page';
import { Toasts } from '../ui/Toasts';
import { Banner } from './Banner';
import { Layout } from './Layout';
import { Entrance, LoginForm } from './Login';
import { useSessionEnd } from './sessionEnd';

const HIDDEN_POLL_MS = 30_000;

const troubleOf = ({ status }: ApiError) =>
  ({ 401: 'Logged out', 403: 'Logged out', 429: 'Limited' })[status] ?? 'Offline';

/** `loginError` is why the single sign-on that loaded this page has failed. */
export function App({ loginError }: { loginError?: Error }) {
  const session = useQuery<Me, ApiError>({
    queryKey: ME,
    queryFn: ({ signal }) => call(api.GET('/v1/me', { signal })),
    // Each request renews the login, so it lasts while the console is open in a tab.
    refetchInterval: () => (document.hidden ? HIDDEN_POLL_MS : POLL_MS),
    refetchIntervalInBackground: true,
  });
  const { data: me, error, dataUpdatedAt } = useSteadyError(ME, session);
  const needsLogin = error?.status === 401 || error?.status === 403;
  const hasEnded = useSessionEnd(me?.user);

  if (hasEnded) return null;
  if (!me) {
    return (
      error && (
        <Entrance>{needsLogin ? <LoginForm earlierError={loginError} /> : <ErrorNotice error={error} />}</Entrance>
      )
    );
  }

  const lost = needsLogin ? null : error;
  return (
    <MeContext value={me}>
      <StaleContext value={!!error || !me.server.has_leader}>
        <Router base={BASE} aroundNav={(go, to, options) => mayLeave() && go(to, options)}>
          <Layout
            trouble={error ? troubleOf(error) : !me.server.has_leader && 'No leader'}
            banner={<Banner error={lost} since={dataUpdatedAt} />}
          />
        </Router>
      </StaleContext>
      {needsLogin && (
        <Dialog title={me.auth_enabled ? 'Your login has ended' : 'Authentication is now on'}>
          <p className="muted">Log in to continue where you were.</p>
          <LoginForm previousUser={me.user ?? ''} />
        </Dialog>
      )}
      <Toasts />
    </MeContext>
  );
}
