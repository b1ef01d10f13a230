// The browser's storage, which throws if the browser blocks site data or is full.

/** Undefined if the storage has failed. */
export function withStorage<T>(kind: 'localStorage' | 'sessionStorage', use: (storage: Storage) => T): T | undefined {
  try {
    return use(window[kind]);
  } catch {
    return undefined;
  }
}
