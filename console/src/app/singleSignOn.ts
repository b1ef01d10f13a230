// The browser's half of a login at the identity provider. Its secrets stay in this tab, so any member can finish it.

import { api, call } from '../api';
import { BASE } from '../lib/url';

const CALLBACK = `${BASE}/callback`;
const ELSEWHERE = '?begin';
const PENDING = 'quorate-sso';
const redirect_uri = location.origin + CALLBACK;

interface Pending {
  state: string;
  verifier: string;
  /** The address to return to; null in a tab that was opened only for the login. */
  from: string | null;
}

export const isCallback = () => location.pathname === CALLBACK;

/** Logs in in a new tab, so that this one keeps its page and its unsaved edits. The tabs share the cookie. */
export function beginLoginElsewhere() {
  open(CALLBACK + ELSEWHERE, '_blank', 'noopener');
}

/** Leaves the console for the provider's page. */
export async function beginLogin(from: string | null) {
  const { url, state, verifier } = await call(api.POST('/v1/login/sso/begin', { body: { redirect_uri } }));
  const pending: Pending = { state, verifier, from };
  sessionStorage.setItem(PENDING, JSON.stringify(pending));
  location.assign(url);
}

/** Begins the login of a new tab. Otherwise it sets the cookie, and returns to the address where the login began. The code leaves the address bar in any case. */
export async function continueLogin() {
  const isNewTab = location.search === ELSEWHERE;
  const query = new URLSearchParams(location.search);
  history.replaceState(null, '', `${BASE}/`);
  if (isNewTab) return beginLogin(null);
  const pending: Pending | null = JSON.parse(sessionStorage.getItem(PENDING) ?? 'null');
  if (!pending || pending.state !== query.get('state')) {
    throw new Error('this login did not begin in this tab; log in again');
  }
  sessionStorage.removeItem(PENDING);
  if (pending.from) history.replaceState(null, '', pending.from);
  const code = query.get('code');
  if (!code) {
    throw new Error(`the provider rejected the login: ${query.get('error_description') ?? query.get('error')}`);
  }
  await call(
    api.POST('/v1/login/sso/finish', { body: { code, verifier: pending.verifier, redirect_uri, cookie: true } }),
  );
  await checkSession('the browser did not keep the login; allow cookies for this site');
  if (!pending.from) close();
}

/** Throws `failure` if the browser's requests still have no user. */
export async function checkSession(failure: string) {
  const { response } = await api.GET('/v1/me');
  if (!response.ok) throw new Error(failure);
}
