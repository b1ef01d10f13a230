// Logging in with a password or by single sign-on. The token is in a cookie that scripts cannot read.

import { useQuery } from '@tanstack/react-query';
import { type FormEvent, type ReactNode, useState } from 'react';
import { api, call, useAction } from '../api';
import { Button, ErrorNotice, Field, Notice, Text } from '../ui';
import { Logo } from './Logo';
import { beginLogin, beginLoginElsewhere, checkSession } from './singleSignOn';

/** What is shown before there is a session. */
export function Entrance({ children }: { children: ReactNode }) {
  return (
    <main className="entrance">
      <h1>
        <Logo />
      </h1>
      <div className="card card-body">{children}</div>
    </main>
  );
}

/** Shown only if the server has a provider. */
function SingleSignOn({ keepsPage }: { keepsPage: boolean }) {
  const offer = useQuery({ queryKey: ['sso'], queryFn: () => call(api.GET('/v1/login/sso')) });
  const begin = useAction(() => beginLogin(location.href));
  if (!offer.data?.enabled) return null;
  return (
    <>
      <Button variant="primary" busy={begin.isPending} onClick={keepsPage ? beginLoginElsewhere : () => begin.mutate()}>
        Use single sign-on
      </Button>
      <ErrorNotice error={begin.error} />
    </>
  );
}

/** With `previousUser`, the form is over a page. */
export function LoginForm({ previousUser, earlierError }: { previousUser?: string; earlierError?: Error }) {
  const [user, setUser] = useState(previousUser ?? '');
  const [password, setPassword] = useState('');
  const login = useAction(async () => {
    await call(api.POST('/v1/login', { body: { user, password, cookie: true } }));
    await checkSession('the password is right, but the browser did not keep the login; allow cookies for this site');
  });

  // The server prefers a cookie to a certificate, even one that has expired.
  const certificate = useAction(async () => {
    await call(api.POST('/v1/logout'));
    await checkSession('the browser sent no certificate of a user; import one, and restart the browser');
  });

  function submit(event: FormEvent) {
    event.preventDefault();
    login.mutate();
  }

  return (
    <form className="stack login" onSubmit={submit}>
      {earlierError && (
        <Notice tone="bad" title="Single sign-on failed">
          <Text>{earlierError.message}</Text>
        </Notice>
      )}
      <SingleSignOn keepsPage={previousUser !== undefined} />
      <Field label="User">
        <input
          required
          // biome-ignore lint/a11y/noAutofocus: the form is all that the page offers
          autoFocus
          autoComplete="username"
          autoCapitalize="off"
          spellCheck={false}
          value={user}
          onChange={(event) => setUser(event.target.value)}
        />
      </Field>
      <Field label="Password">
        <input
          type="password"
          data-autofocus={!!previousUser}
          autoComplete="current-password"
          value={password}
          onChange={(event) => setPassword(event.target.value)}
        />
      </Field>
      {login.error?.status === 401 ? (
        <Notice tone="bad" title="Wrong user or password" />
      ) : (
        <ErrorNotice error={login.error} />
      )}
      {!isSecureContext && (
        <Notice tone="warn">This connection has no TLS, so others on the network can read the password.</Notice>
      )}
      <Button type="submit" variant="primary" busy={login.isPending}>
        Log in
      </Button>
      {location.protocol === 'https:' && (
        <Button variant="ghost" busy={certificate.isPending} onClick={() => certificate.mutate()}>
          Use a client certificate
        </Button>
      )}
      <ErrorNotice error={certificate.error} />
    </form>
  );
}
