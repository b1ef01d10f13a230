// The navigation, the server's state and the user. On a phone it is a menu.

import { useState } from 'react';
import { Link, useLocation } from 'wouter';
import { api, call, useCan, useMe } from '../api';
import { useRegion } from '../lib/regions';
import { toggleTheme, useTheme } from '../lib/theme';
import { mayLogOut } from '../lib/unsaved';
import { BASE } from '../lib/url';
import { Badge, Button, Icon, Text, toast } from '../ui';
import { Logo } from './Logo';
import { pageAt, SECTIONS } from './pages';
import { endSession } from './sessionEnd';

function logOut() {
  if (!mayLogOut()) return;
  call(api.POST('/v1/logout')).then(endSession, (error: Error) =>
    toast(`You are still logged in: ${error.message}`, 'bad'),
  );
}

/** `trouble` is why the data is not live. */
export function Sidebar({ trouble }: { trouble: string | false }) {
  const { auth_enabled, user, login, server } = useMe();
  const can = useCan();
  const region = useRegion()?.region;
  const isDark = useTheme() === 'dark';
  const current = pageAt(useLocation()[0]);
  const [isOpen, setOpen] = useState(false);
  const sections = SECTIONS.map(({ title, pages }) => ({
    title,
    pages: pages.filter(({ isOffered }) => isOffered?.(can) ?? true),
  })).filter(({ pages }) => pages.length > 0);

  return (
    <header className={isOpen ? 'sidebar open' : 'sidebar'}>
      <div className="sidebar-top">
        <Link href="/">
          <Logo />
        </Link>
        <button
          type="button"
          className="button ghost icon-only menu"
          aria-label="Menu"
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          <Icon name={isOpen ? 'close' : 'menu'} />
        </button>
      </div>
      {region && (
        <div className="sidebar-region small">
          <span className="muted">Region</span> <Text truncate>{region}</Text>
        </div>
      )}
      <nav aria-label="Main">
        {sections.map(({ title, pages }) => (
          <div key={title ?? ''}>
            {title && <div className="sidebar-section">{title}</div>}
            {pages.map((page) => (
              <Link
                key={page.path}
                href={page.path}
                aria-current={page === current && 'page'}
                onClick={() => setOpen(false)}
              >
                <Icon name={page.icon} />
                {page.label}
              </Link>
            ))}
          </div>
        ))}
      </nav>
      <div className="sidebar-foot">
        <div>
          <span className="sidebar-name" title="The member that serves this console">
            <Text truncate>{server.name}</Text>
            <a
              className="small muted"
              href={`${BASE}/licenses.txt`}
              target="_blank"
              rel="noreferrer"
              title="Third-party licences"
            >
              v{server.version}
            </a>
          </span>
          <Badge tone={trouble ? 'warn' : 'ok'}>{trouble || 'Live'}</Badge>
        </div>
        <div>
          <span className="sidebar-name">
            {auth_enabled ? <Text truncate>{user}</Text> : <span className="muted">Authentication off</span>}
            {auth_enabled && login === 'certificate' && <span className="small muted">certificate</span>}
          </span>
          <Button
            variant="ghost"
            small
            icon={isDark ? 'sun' : 'moon'}
            label={isDark ? 'Use the light theme' : 'Use the dark theme'}
            onClick={toggleTheme}
          />
          {login === 'token' && <Button variant="ghost" small icon="logout" label="Log out" onClick={logOut} />}
        </div>
      </div>
    </header>
  );
}
