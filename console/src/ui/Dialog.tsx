// Modal dialogs. One is open while it is rendered; the browser traps and restores the focus.

import { type FormEvent, type ReactNode, useId, useLayoutEffect, useRef, useState } from 'react';
import { ApiError } from '../api/client';
import { Button } from './Button';
import { ErrorNotice } from './feedback';
import { toast } from './Toasts';

interface DialogProps {
  title: ReactNode;
  children: ReactNode;
  /** Without it, the user cannot dismiss the dialog. */
  onClose?: () => void;
  wide?: boolean;
  footer?: ReactNode;
}

export function Dialog({ title, children, onClose, wide, footer }: DialogProps) {
  const ref = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    const first = (selector: string) => dialog?.querySelector<HTMLElement>(selector);
    (
      first('[data-autofocus=true]') ?? first('input:enabled:not([readonly]), select:enabled, textarea:enabled')
    )?.focus();
    return () => dialog?.close();
  }, []);
  return (
    <dialog
      ref={ref}
      className={wide ? 'dialog wide' : 'dialog'}
      aria-labelledby={id}
      onClose={(event) => {
        if (event.target !== event.currentTarget || !event.currentTarget.isConnected) return;
        if (onClose) onClose();
        else event.currentTarget.showModal();
      }}
    >
      <div className="dialog-header">
        <h2 id={id}>{title}</h2>
        {onClose && <Button variant="ghost" small icon="close" label="Close" onClick={onClose} />}
      </div>
      <div className="stack">
        {children}
        {footer && <div className="dialog-footer">{footer}</div>}
      </div>
    </dialog>
  );
}

interface ConfirmProps extends Omit<DialogProps, 'footer'> {
  /** The text of the button: a verb. */
  confirm: string;
  danger?: boolean;
  disabled?: boolean;
  /** A mutation whose error is cleared when the dialog closes. */
  action?: { reset: () => void };
  /** The dialog closes if it resolves, and shows the error if it rejects. */
  onConfirm: () => unknown;
  onClose: () => void;
}

/** A form that makes one change. Its children state the effect. */
export function Confirm({ confirm, danger, disabled, action, onConfirm, onClose, children, ...dialog }: ConfirmProps) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();

  function close() {
    if (error) action?.reset();
    onClose();
  }

  async function submit(event: FormEvent) {
    event.preventDefault();
    event.stopPropagation();
    // The user may close the dialog before the response arrives.
    const form = event.currentTarget;
    setBusy(true);
    setError(undefined);
    try {
      await onConfirm();
      if (form.isConnected) onClose();
    } catch (failure) {
      if (form.isConnected) setError(failure);
      else {
        const outcome = failure instanceof ApiError && failure.isUncertain ? 'may have failed' : 'failed';
        toast(`${confirm} ${outcome}: ${failure instanceof Error ? failure.message : failure}`, 'bad');
      }
    }
    setBusy(false);
  }

  return (
    <Dialog {...dialog} onClose={close}>
      <form className="stack" onSubmit={submit}>
        {children}
        <ErrorNotice error={error} />
        <div className="dialog-footer">
          <Button onClick={close}>{isBusy ? 'Continue in the background' : 'Cancel'}</Button>
          <Button type="submit" variant={danger ? 'danger' : 'primary'} busy={isBusy} disabled={disabled}>
            {confirm}
          </Button>
        </div>
      </form>
    </Dialog>
  );
}
