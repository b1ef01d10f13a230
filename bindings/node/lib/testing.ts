/** The hook through which the sandbox of quorate-server reaches an application's clients. */

interface Hook {
  /** The options that replace those of a new client, or `undefined` to leave it alone. */
  redirect(servers: string[], namespace: string | undefined): object | undefined;
  /** Receives each redirected client, each held handle and configuration, and each web server that registers. */
  track(created: object): void;
}

// A global, because a test runner may load this module again, as `jest.resetModules()` does.
const HOOK = Symbol.for('quorate.testing');

export function testing(): Hook | undefined {
  return Reflect.get(globalThis, HOOK);
}
