/** Express applications, and all other servers of `node:http`, that register themselves. */

import { once } from 'node:events';
import type { Server } from 'node:net';
import type { Client } from '../client.js';
import { known } from '../options.js';
import { Registering } from './registering.js';
import type { ServeOptions } from './registering.js';

export { middleware } from './middleware.js';
export type { MiddlewareOptions } from './middleware.js';
export { Registering } from './registering.js';
export type { ServeOptions } from './registering.js';

/** How a server is registered, and when it ends. */
export interface ExpressOptions extends ServeOptions {
  /** Signals at which it is deregistered, and then closed; `['SIGTERM']` by default. */
  signals?: readonly NodeJS.Signals[] | undefined;
}

const OPTIONS = ['address', 'id', 'weight', 'zone', 'version', 'metadata', 'status', 'ttlMs', 'signals'] as const;

/**
 * Registers what `app.listen(…)` returns, as soon as it listens, at the port it listens at:
 *
 *     await serve(app.listen(0), client, 'shop');
 *
 * Rejects if it cannot listen. While no server of Quorate answers, the application works all the same,
 * and is registered later. It is deregistered by `end()`, by `server.close()`, which closes the port
 * only afterwards, and at a signal, which then closes the server: requests in flight complete.
 */
export async function serve(server: Server, client: Client, service: string, options?: ExpressOptions): Promise<Registering> {
  const { signals = ['SIGTERM'], ...register } = known(options, OPTIONS);
  if (!server.listening) {
    const closed = new AbortController();
    const abort = (): void => closed.abort(new Error('the server was closed before it started listening'));
    server.once('close', abort);
    try {
      await once(server, 'listening', { signal: closed.signal });
    } finally {
      server.off('close', abort);
    }
  }
  const registering = new Registering(client, service, server.address(), register);
  // No event precedes the closing of the port, and `close` is emitted only after the last connection.
  const close = server.close;
  let deregistered = false;
  const deregister = (): Promise<void> =>
    registering.end().finally(() => {
      deregistered = true;
    });
  server.close = (callback) => {
    if (deregistered) return close.call(server, callback);
    void deregister().finally(() => close.call(server, callback));
    return server;
  };
  const end = (): void => {
    // The application's own signal handler closes the server first, so that its callback gets no error.
    void deregister().finally(() => setImmediate(() => server.listening && server.close()));
  };
  for (const signal of signals) process.once(signal, end);
  server.once('close', () => {
    for (const signal of signals) process.off(signal, end);
    void deregister();
  });
  return registering;
}
