// What is shown beside or instead of data: notices, errors, empty states, and loading.

import type { ReactNode } from 'react';
import { ApiError } from '../api/client';
import { Code } from './Copy';
import { Icon, type IconName } from './Icon';
import type { Tone } from './indicators';
import { marked } from './Text';
import { Time } from './Time';

export function Notice({ tone = 'info', title, children }: { tone?: Tone; title?: ReactNode; children?: ReactNode }) {
  return (
    <div className={`notice is-${tone}`} role={tone === 'bad' ? 'alert' : undefined}>
      <Icon name={tone} />
      <div>
        {title && <div className="notice-title">{title}</div>}
        {children}
      </div>
    </div>
  );
}

/** The server's messages start in lower case. One that starts with a name or a path keeps its spelling. */
export const capitalized = (text: string) => text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase());

/** An error's message, next step and code; nothing if there is no error. */
export function ErrorNotice({ error }: { error: unknown }) {
  if (!error) return null;
  const message = error instanceof Error ? error.message : String(error);
  return (
    <Notice tone="bad" title={marked(capitalized(message), '\n')}>
      {error instanceof ApiError && (
        <>
          {error.status === 401 ? 'Log in, then try again' : capitalized(error.nextStep)} <code>{error.code}</code>
        </>
      )}
    </Notice>
  );
}

interface EmptyProps {
  title: ReactNode;
  icon?: IconName;
  /** What to do next. */
  children?: ReactNode;
  command?: string;
  action?: ReactNode;
}

export function Empty({ title, icon, children, command, action }: EmptyProps) {
  return (
    <div className="empty">
      {icon && <Icon name={icon} />}
      <div className="empty-title">{title}</div>
      {children && <div className="muted">{children}</div>}
      {command && <Code copy>{command}</Code>}
      {action}
    </div>
  );
}

export function Skeleton() {
  return (
    <div className="skeleton" aria-busy="true">
      <span className="sr-only">Loading</span>
      <i />
      <i />
      <i />
    </div>
  );
}

interface LoadedProps<T> {
  query: { data: T | undefined; error: ApiError | null; dataUpdatedAt: number };
  children: (data: T) => ReactNode;
}

/** Shows a query's data. It stays when a refresh fails, unless it has been deleted or the user has lost the right. */
export function Loaded<T>({ query: { data, error, dataUpdatedAt }, children }: LoadedProps<T>) {
  if (error && (data === undefined || error.status === 403 || error.status === 404)) {
    return <ErrorNotice error={error} />;
  }
  if (data === undefined) return <Skeleton />;
  // The shell reports a lost connection and an expired login, once for the whole page.
  const isStale = error && !error.isDisconnected && error.status !== 401;
  return (
    <>
      {isStale && (
        <Notice tone="warn">
          Stale: last updated <Time ms={dataUpdatedAt} />. {marked(capitalized(error.message))}
        </Notice>
      )}
      {children(data)}
    </>
  );
}
