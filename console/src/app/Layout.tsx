// The frame around every page.

import { type ReactNode, Suspense, useEffect, useRef } from 'react';
import { useLocation } from 'wouter';
import { useParams } from '../lib/url';
import { Button, Card, Empty, Page } from '../ui';
import { Skeleton } from '../ui/feedback';
import { Boundary } from './Boundary';
import { pageAt } from './pages';
import { Sidebar } from './Sidebar';

function NotFound() {
  return (
    <Page title="Page not found">
      <Card>
        <Empty
          icon="search"
          title="The console has no page at this address"
          action={<Button href="/">Go to the overview</Button>}
        />
      </Card>
    </Page>
  );
}

function focusSearch(event: KeyboardEvent) {
  const [target] = event.composedPath();
  const isTyping =
    target instanceof HTMLElement && (target.isContentEditable || target.matches('input, textarea, select'));
  const search = document.querySelector<HTMLElement>('main input[type=search]');
  if (event.key === '/' && search && !isTyping && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    search.focus();
  }
}

export function Layout({ trouble, banner }: { trouble: string | false; banner: ReactNode }) {
  const [path] = useLocation();
  const [params] = useParams();
  const main = useRef<HTMLElement>(null);
  const Content = pageAt(path)?.component ?? NotFound;

  // A new view starts at its top and takes the focus, as a newly loaded document would.
  const view = `${path}?${params.get('service')}`;
  const shownView = useRef(view);
  useEffect(() => {
    if (shownView.current === view) return;
    shownView.current = view;
    if (document.activeElement?.matches('input')) return;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [view]);

  useEffect(() => {
    addEventListener('keydown', focusSearch);
    return () => removeEventListener('keydown', focusSearch);
  }, []);

  return (
    <div className="layout">
      <a className="skip-link" href="#main">
        Skip to the content
      </a>
      <Sidebar trouble={trouble} />
      <main id="main" ref={main} tabIndex={-1}>
        {banner}
        <Boundary address={`${path}?${params}`}>
          <Suspense fallback={<Skeleton />}>
            <Content />
          </Suspense>
        </Boundary>
      </main>
    </div>
  );
}
