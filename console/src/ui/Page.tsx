// The structure of a page: its header, tabs, cards and lists of facts.

import { createContext, Fragment, type ReactNode, useContext, useEffect, useId, useRef } from 'react';
import { Link } from 'wouter';
import { count } from '../lib/format';
import { hrefWith, useParams } from '../lib/url';
import { Icon } from './Icon';
import { Badge } from './indicators';
import { printable } from './Text';

/** Whether the connection or the quorum is lost. */
export const StaleContext = createContext(false);

interface PageProps {
  title: ReactNode;
  /** By default, the text of the title. */
  documentTitle?: string;
  description?: ReactNode;
  /** The pages above this one. */
  crumbs?: { label: ReactNode; href: string }[];
  badges?: ReactNode;
  actions?: ReactNode;
  children?: ReactNode;
}

export function Page({ title, documentTitle, description, crumbs, badges, actions, children }: PageProps) {
  const heading = useRef<HTMLHeadingElement>(null);
  const isStale = useContext(StaleContext);
  useEffect(() => {
    document.title = `${printable(documentTitle ?? heading.current?.textContent ?? '')} · Quorate`;
  });
  return (
    <div className="page">
      <div className="page-header">
        <div>
          {crumbs && (
            <nav className="crumbs" aria-label="Breadcrumb">
              {crumbs.map(({ label, href }) => (
                <Fragment key={href}>
                  <Link href={href}>{label}</Link>
                  <Icon name="right" />
                </Fragment>
              ))}
            </nav>
          )}
          <div className="row">
            <h1 ref={heading}>{title}</h1>
            {badges}
            {isStale && <Badge tone="warn">Stale</Badge>}
          </div>
          {description && <div className="muted">{description}</div>}
        </div>
        {actions && <div className="row">{actions}</div>}
      </div>
      {children}
    </div>
  );
}

interface CardProps {
  title?: ReactNode;
  description?: ReactNode;
  actions?: ReactNode;
  /** No padding, for a table. */
  flush?: boolean;
  children?: ReactNode;
}

export function Card({ title, description, actions, flush, children }: CardProps) {
  const id = useId();
  return (
    <section className="card" aria-labelledby={title ? id : undefined}>
      {(title || actions) && (
        <div className="card-header">
          <div>
            {title && <h2 id={id}>{title}</h2>}
            {description && <div className="small muted">{description}</div>}
          </div>
          {actions && <div className="row">{actions}</div>}
        </div>
      )}
      <div className={flush ? 'card-flush' : 'card-body stack'}>{children}</div>
    </section>
  );
}

interface TabsProps {
  label: string;
  tabs: readonly { id: string; label: string; count?: number }[];
  value: string;
  param?: string;
  /** Parameters that belong to one tab. */
  reset?: string[];
}

/** Links that set a parameter of the URL. */
export function Tabs({ label, tabs, value, param = 'tab', reset = ['after'] }: TabsProps) {
  useParams();
  const cleared = Object.fromEntries(reset.map((name) => [name, undefined]));
  return (
    <nav className="tabs" aria-label={label}>
      {tabs.map((tab) => (
        <Link key={tab.id} href={hrefWith({ ...cleared, [param]: tab.id })} aria-current={tab.id === value && 'page'}>
          {tab.label}
          {tab.count !== undefined && <span className="tab-count">{count(tab.count)}</span>}
        </Link>
      ))}
    </nav>
  );
}

/** Names and values. An item that is false is left out. */
export function Facts({ items }: { items: readonly (readonly [string, ReactNode] | false | null | undefined)[] }) {
  return (
    <dl className="facts">
      {items.map(
        (item) =>
          item && (
            <Fragment key={item[0]}>
              <dt>{printable(item[0])}</dt>
              <dd>{item[1] ?? '–'}</dd>
            </Fragment>
          ),
      )}
    </dl>
  );
}
