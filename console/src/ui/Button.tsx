// A button, or a link that looks like one.

import type { MouseEvent, ReactNode } from 'react';
import { Link } from 'wouter';
import { Icon, type IconName } from './Icon';
import { toast } from './Toasts';

interface Props {
  children?: ReactNode;
  variant?: 'primary' | 'danger' | 'ghost';
  small?: boolean;
  icon?: IconName;
  /** The accessible name, if the text is missing or ambiguous. */
  label?: string;
  busy?: boolean;
  disabled?: boolean;
  /** Why the action is not available. The button stays focusable and shows the reason. */
  denied?: string | false | null;
  href?: string;
  type?: 'button' | 'submit';
  onClick?: () => void;
}

export function Button(props: Props) {
  const { children, variant, small, icon, label, busy, disabled, denied, href, type = 'button', onClick } = props;
  const className = ['button', variant, small && 'compact', !children && 'icon-only'].filter(Boolean).join(' ');
  const shared = { className, 'aria-label': label, title: denied || (children ? undefined : label) };
  const content = (
    <>
      {busy ? <span className="spinner" /> : icon && <Icon name={icon} />}
      {children}
    </>
  );
  if (href && !denied && !disabled) {
    return (
      <Link href={href} {...shared}>
        {content}
      </Link>
    );
  }

  function click(event: MouseEvent) {
    if (!denied && !busy) return onClick?.();
    event.preventDefault();
    // A touch screen shows no tooltip.
    if (denied) toast(denied, 'info');
  }

  return (
    <button
      type={type}
      disabled={disabled}
      aria-disabled={denied || busy ? true : undefined}
      onClick={click}
      {...shared}
    >
      {content}
    </button>
  );
}
