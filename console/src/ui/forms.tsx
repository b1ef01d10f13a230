// Inputs and their labels.

import { cloneElement, type ReactElement, type ReactNode, useEffect, useEffectEvent, useId, useState } from 'react';
import { Icon } from './Icon';
import { printable } from './Text';

export function Toolbar({ children }: { children: ReactNode }) {
  return <div className="toolbar">{children}</div>;
}

interface FieldProps {
  label: ReactNode;
  hint?: ReactNode;
  error?: ReactNode;
  /** One input, select or textarea. */
  children: ReactElement<Record<string, unknown>>;
}

export function Field({ label, hint, error, children }: FieldProps) {
  const id = useId();
  const note = error || hint;
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {cloneElement(children, { id, 'aria-describedby': note ? `${id}-note` : undefined, 'aria-invalid': !!error })}
      {note && (
        <div id={`${id}-note`} className={error ? 'small tone-bad' : 'small muted'}>
          {note}
        </div>
      )}
    </div>
  );
}

interface CheckboxProps {
  label: ReactNode;
  checked: boolean;
  disabled?: boolean;
  onChange: (checked: boolean) => void;
}

export function Checkbox({ label, onChange, ...input }: CheckboxProps) {
  return (
    <label className="checkbox">
      <input type="checkbox" {...input} onChange={(event) => onChange(event.target.checked)} />
      <span>{label}</span>
    </label>
  );
}

interface ChoiceProps<T extends string> {
  label: string;
  value: T;
  options: readonly { value: T; label: string }[];
  onChange: (value: T) => void;
}

/** A filter in a toolbar. In a form, put a `select` in a `Field`. */
export function Select<T extends string>({ label, value, options, onChange }: ChoiceProps<T>) {
  // A URL can name a value that is no longer offered.
  const all = options.some((option) => option.value === value) ? options : [...options, { value, label: value }];
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.target.value as T)}>
      {all.map((option) => (
        <option key={option.value} value={option.value}>
          {printable(option.label)}
        </option>
      ))}
    </select>
  );
}

export function Segmented<T extends string>({ label, value, options, onChange }: ChoiceProps<T>) {
  return (
    <fieldset className="segmented" aria-label={label}>
      {options.map((option) => (
        <button
          key={option.value}
          type="button"
          aria-pressed={option.value === value}
          onClick={() => onChange(option.value)}
        >
          {option.label}
        </button>
      ))}
    </fieldset>
  );
}

const DEBOUNCE_MS = 200;

interface SearchProps {
  label: string;
  value: string;
  placeholder?: string;
  onChange: (value: string) => void;
}

/** Reports its text after a pause in typing, or on Enter. The key `/` focuses the first one of a page. */
export function SearchField({ label, value, placeholder = label, onChange }: SearchProps) {
  const [draft, setDraft] = useState<string | null>(null);

  function commit() {
    if (draft !== null) onChange(draft);
    setDraft(null);
  }

  const commitLater = useEffectEvent(commit);
  useEffect(() => {
    if (draft === null) return;
    const timer = setTimeout(() => commitLater(), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [draft]);

  return (
    <div className="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        aria-keyshortcuts="/"
        placeholder={placeholder}
        autoCapitalize="off"
        autoComplete="off"
        spellCheck={false}
        value={draft ?? value}
        onChange={(event) => setDraft(event.target.value)}
        onKeyDown={(event) => event.key === 'Enter' && commit()}
      />
    </div>
  );
}
