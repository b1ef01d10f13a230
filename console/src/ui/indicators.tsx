// States and figures at a glance. A tone always comes with an icon or a number, never as a colour alone.

import type { ReactNode } from 'react';
import { Link } from 'wouter';
import { Icon } from './Icon';

export type Tone = 'neutral' | 'ok' | 'warn' | 'bad' | 'info';

export function Badge({ tone = 'neutral', title, children }: { tone?: Tone; title?: string; children: ReactNode }) {
  return (
    <span className={`badge is-${tone}`} title={title}>
      {tone !== 'neutral' && <Icon name={tone} />}
      <span>{children}</span>
    </span>
  );
}

export function Tag({ children }: { children: ReactNode }) {
  return <span className="tag">{children}</span>;
}

export function Meter({
  value,
  max,
  tone = 'info',
  label,
}: {
  value: number;
  max: number;
  tone?: Tone;
  label: string;
}) {
  const share = max > 0 ? Math.min(value / max, 1) : 0;
  return (
    <span className={`meter is-${tone}`} role="img" aria-label={label} title={label}>
      <span style={{ width: `${share * 100}%` }} />
    </span>
  );
}

export function Stats({ children }: { children: ReactNode }) {
  return <div className="stats">{children}</div>;
}

interface StatProps {
  label: string;
  value: ReactNode;
  hint?: ReactNode;
  tone?: Tone;
  href?: string;
}

export function Stat({ label, value, hint, tone = 'neutral', href }: StatProps) {
  const className = `stat is-${tone}`;
  const content = (
    <>
      <span className="stat-label">{label}</span>
      <span className="stat-value">
        {tone !== 'neutral' && <Icon name={tone} />}
        {value}
      </span>
      {hint && <span className="small muted">{hint}</span>}
    </>
  );
  return href ? (
    <Link href={href} className={className}>
      {content}
    </Link>
  ) : (
    <div className={className}>{content}</div>
  );
}
