// Short confirmations that go away by themselves.

import { createStore } from '../lib/store';
import { Icon } from './Icon';
import type { Tone } from './indicators';
import { printable } from './Text';

const SHOWN_MS = 5000;
const MOST = 3;

const toasts = createStore<{ id: number; text: string; tone: Tone }[]>([]);
let nextId = 0;

export function toast(text: string, tone: Tone = 'ok') {
  const id = nextId++;
  toasts.set([...toasts.get().filter((other) => other.text !== text), { id, text, tone }].slice(-MOST));
  setTimeout(() => toasts.set(toasts.get().filter((other) => other.id !== id)), SHOWN_MS);
}

export function Toasts() {
  return (
    <div className="toasts" role="status">
      {toasts.useValue().map(({ id, text, tone }) => (
        <div key={id} className={`toast is-${tone}`}>
          <Icon name={tone} />
          <span>{printable(text)}</span>
        </div>
      ))}
    </div>
  );
}
