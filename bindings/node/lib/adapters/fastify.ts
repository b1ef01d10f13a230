/** Fastify applications that register themselves and admit requests. */

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Client } from '../client.js';
import { InvalidArgumentError } from '../errors.js';
import { warn } from '../logs.js';
import { receiver } from './middleware.js';
import type { MiddlewareOptions } from './provider.js';
import { checked, OPTIONS, Serving, whenListening } from './serving.js';
import type { ServingOptions } from './serving.js';

export type { MiddlewareOptions } from './provider.js';
export type { ServeOptions } from './registering.js';

/** How an application is registered. */
export interface FastifyOptions extends ServingOptions {
  client: Client;
  /** As what. */
  service: string;
}

/**
 * A plugin: `app.register(quorate, { client, service: 'shop' })`. The application is registered when it
 * listens, at the port it listens at. At a signal or `app.close()`, it is deregistered and drained before it
 * closes. While no server of Quorate answers, it works all the same, and is registered later.
 */
export async function quorate(app: FastifyInstance, options: FastifyOptions): Promise<void> {
  const { client, service } = options;
  if (client === undefined || service === undefined) {
    throw new InvalidArgumentError('the plugin requires the client and service options');
  }
  // Fastify passes options of its own along.
  const given = Object.fromEntries(OPTIONS.map((name) => [name, options[name]]));
  const start = (): void => {
    try {
      const serving = new Serving(app.server, client, service, checked(given), () => app.close());
      // Fastify responds with 503 before its `preClose` hook. Close handlers run last in, first out, and only
      // avvio's `onClose` can add one after Fastify's own.
      (app as unknown as { onClose?(handler: () => Promise<void>): void }).onClose?.(() => serving.drain());
    } catch (error) {
      warn(`the server is not registered: ${String(error)}`);
    }
  };
  // The hook is too late for a worker, but a server from `serverFactory` may listen before the application is ready.
  if (app.server.listening) app.addHook('onListen', async () => start());
  else whenListening(app.server, start);
}

/**
 * A hook, `app.addHook('onRequest', middleware(client, 'shop'))`, that does what the middleware of
 * `quorate/http` does: it admits each request, and keeps its baggage and trace context for outgoing calls.
 */
export function middleware(
  client: Client,
  service: string,
  options?: MiddlewareOptions<FastifyRequest>,
): (request: FastifyRequest, reply: FastifyReply, done: () => void) => void {
  const receive = receiver(client, service, options);
  return (request, reply, done) => {
    receive(request, request.raw, reply.raw, done, (status, headers, body) => reply.code(status).headers(headers).send(body));
  };
}

export default quorate;
