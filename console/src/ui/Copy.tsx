// Text to take elsewhere.

import { useState } from 'react';
import { Button } from './Button';
import { marked } from './Text';
import { toast } from './Toasts';

/** `navigator.clipboard` does not exist on a plain HTTP page of another machine. */
async function copy(text: string) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  const fill = (event: ClipboardEvent) => {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', fill);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', fill);
  if (!isCopied) throw new Error('not copied');
}

export function Copy({ text, label = 'Copy' }: { text: string; label?: string }) {
  const [isCopied, setCopied] = useState(false);
  const copied = () => {
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  const failed = () => toast('The browser does not allow copying. Select the text instead.', 'bad');
  return (
    <Button
      variant="ghost"
      small
      icon={isCopied ? 'check' : 'copy'}
      label={isCopied ? 'Copied' : label}
      onClick={() => copy(text).then(copied, failed)}
    />
  );
}

export function Code({ children, copy }: { children: string; copy?: boolean }) {
  return (
    <div className="code">
      <pre>{marked(children, '\n\t')}</pre>
      {copy && <Copy text={children} />}
    </div>
  );
}
