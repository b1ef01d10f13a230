// Light or dark: the system's preference, unless the user has chosen the other.

import { withStorage } from './storage';
import { createStore } from './store';

type Theme = 'light' | 'dark';

const STORAGE_KEY = 'quorate-theme';
const prefersDark = matchMedia('(prefers-color-scheme: dark)');
const system = (): Theme => (prefersDark.matches ? 'dark' : 'light');
const theme = createStore(system());

function show(shown: Theme) {
  document.documentElement.dataset.theme = shown;
  theme.set(shown);
}

function showPreferred() {
  const chosen = withStorage('localStorage', (storage) => storage.getItem(STORAGE_KEY));
  show(chosen === 'light' || chosen === 'dark' ? chosen : system());
}

showPreferred();
prefersDark.addEventListener('change', showPreferred);

export const useTheme = theme.useValue;

export function toggleTheme() {
  const next = theme.get() === 'dark' ? 'light' : 'dark';
  withStorage('localStorage', (storage) =>
    next === system() ? storage.removeItem(STORAGE_KEY) : storage.setItem(STORAGE_KEY, next),
  );
  show(next);
}
