/** NestJS applications that register themselves, on the Express and Fastify platforms. */

import type { Server } from 'node:net';
import type { Client } from '../client.js';
import { checked, Serving, type ServingOptions, whenListening } from './serving.js';

export { type CronOptions, cronOnce } from './nest-cron.js';
export type { ServingOptions } from './serving.js';

/** The part of `INestApplication` that is used. */
export interface NestApplication {
  getHttpServer(): Server;
  getHttpAdapter(): { close(): unknown; beforeClose?(): unknown };
}

/**
 * Registers the application when it listens; call it before `app.listen()`. At a signal or `app.close()`, the
 * application is deregistered and drained before its shutdown hooks run.
 */
export function register(app: NestApplication, client: Client, service: string, options?: ServingOptions): void {
  const parsed = checked(options);
  const server = app.getHttpServer();
  const adapter = app.getHttpAdapter();
  whenListening(server, () => {
    const serving = new Serving(server, client, service, parsed);
    // Nest awaits `beforeClose` before `onModuleDestroy`. Versions without it call `close` after that hook.
    const first = adapter.beforeClose ? 'beforeClose' : 'close';
    const original = adapter[first];
    adapter[first] = () => serving.drain().then(() => original?.call(adapter));
  });
}
