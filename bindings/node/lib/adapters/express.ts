/** Express applications, and all other servers of `node:http`, that register themselves. */

import { once } from 'node:events';
import type { Server } from 'node:net';
import type { Client } from '../client.js';
import type { Registering } from './registering.js';
import { checked, Serving, whenListening } from './serving.js';
import type { ServingOptions } from './serving.js';

export { middleware } from './middleware.js';
export type { MiddlewareOptions } from './middleware.js';
export { Registering } from './registering.js';
export type { ServeOptions } from './registering.js';

/** How a server is registered, and when it ends. */
export interface ExpressOptions extends ServingOptions {}

/**
 * Registers what `app.listen(…)` returns, as soon as it listens, at the port it listens at:
 *
 *     await serve(app.listen(0), client, 'shop');
 *
 * Rejects if it cannot listen. While no server of Quorate answers, the application works all the same,
 * and is registered later. `end()` only deregisters it. `server.close()` and a signal that the program does not
 * handle deregister it, wait until calls stop arriving, and then close the port; requests in flight complete.
 */
export async function serve(server: Server, client: Client, service: string, options?: ExpressOptions): Promise<Registering> {
  const parsed = checked(options);
  // After a failure to listen, the program may call `serve` again.
  let hasFailed = false;
  const serving = new Promise<Serving>((resolve, reject) => {
    whenListening(server, () => {
      try {
        if (!hasFailed) resolve(new Serving(server, client, service, parsed));
      } catch (error) {
        reject(error);
      }
    });
  });
  if (!server.listening) {
    const closed = new AbortController();
    const abort = (): void => closed.abort(new Error('the server was closed before it started listening'));
    server.once('close', abort);
    try {
      await once(server, 'listening', { signal: closed.signal });
    } catch (error) {
      hasFailed = true;
      throw error;
    } finally {
      server.off('close', abort);
    }
  }
  return (await serving).registering;
}
