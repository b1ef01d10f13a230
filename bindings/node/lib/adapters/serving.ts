/** The life of a registered server, for every framework: register, deregister, drain, close. */

import cluster from 'node:cluster';
import type { Server as HttpServer } from 'node:http';
import { Server } from 'node:net';
import { performance } from 'node:perf_hooks';
import { clearInterval, setInterval } from 'node:timers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Client } from '../client.js';
import { InvalidArgumentError } from '../errors.js';
import { warn } from '../logs.js';
import { native } from '../native.js';
import { callable, type Duration, known, type Parsed } from '../options.js';
import { atMost } from '../waiting.js';
import { Connections } from './connections.js';
import { Registering, type ServeOptions } from './registering.js';
import { subscribe } from './signals.js';
import { announceAfter, workerNumber } from './workers.js';

/** How a server is registered, and when it ends. */
export interface ServingOptions extends ServeOptions {
  /** Signals at which the server is drained and closed. Unless the program handles the signal, it then ends the
   * process. By default SIGTERM and SIGINT, unless the program handles them: SIGTERM then only deregisters. */
  signals?: NodeJS.Signals | readonly NodeJS.Signals[] | undefined;
  /** How long such a signal waits for requests in flight; 8,000 ms by default. */
  drainTimeoutMs?: Duration | undefined;
}

export const OPTIONS = [
  'address',
  'id',
  'weight',
  'zone',
  'version',
  'metadata',
  'status',
  'ttlMs',
  'check',
  'checkIntervalMs',
  'signals',
  'drainTimeoutMs',
] as const;

/** The interval at which a stopping server looks for idle connections. */
const SWEEP_MS = 100;

/** Rejects bad options before the server listens. */
export function checked(options: ServingOptions | undefined): Parsed<ServingOptions> {
  const parsed = known(options, OPTIONS);
  if (parsed.check !== undefined) callable('health check', parsed.check);
  if (!((parsed.drainTimeoutMs ?? 0) >= 0)) throw new InvalidArgumentError('drainTimeoutMs must be 0 or more');
  return parsed;
}

/** A listening server, which drains before it closes. */
export class Serving {
  readonly registering: Registering;
  readonly #server: Server;
  readonly #connections: Connections;
  #draining: Promise<void> | undefined;
  #isDrained = false;

  /** Call it in the server's `listening` event at the latest, if possible: see `announceAfter`. At a signal,
   * `closeApplication` closes the server in the framework's way. */
  constructor(
    server: Server,
    client: Client,
    service: string,
    options: Parsed<ServingOptions>,
    closeApplication: () => unknown = () => server.listening && server.close(),
  ) {
    const { signals, drainTimeoutMs = native.SHUTDOWN_TIMEOUT_MS, ...register } = options;
    this.#server = server;
    this.registering = new Registering(client, service, server.address(), register, workerNumber(server));
    announceAfter(this.registering.registered);
    this.#deferClose();
    this.#connections = new Connections(server);

    const closed = new Promise((resolve) => server.once('close', () => resolve(true)));
    const report = (error: unknown) => warn(`closing ${service} failed: ${error}`);
    const close = async (isFatal: boolean): Promise<unknown> => {
      await this.drain();
      // The program's own signal handler closes the server first, so that its callback gets no error.
      await nextTurn();
      if (isFatal) untilClosed(server, () => this.#connections.close());
      await closeApplication();
      return closed;
    };
    // A handler that never closes the server still ends the program, once that has nothing else to do.
    const leave = async (): Promise<void> => {
      await this.drain();
      untilClosed(server, () => server.listening && this.#connections.unref());
      process.once('beforeExit', () => server.listening && close(false).catch(report));
    };
    for (const signal of typeof signals === 'string' ? [signals] : (signals ?? (['SIGTERM', 'SIGINT'] as const))) {
      const stop = (isFatal: boolean) =>
        atMost<unknown>(drainTimeoutMs, isFatal || signals ? close(isFatal) : leave()).catch(report);
      server.once('close', subscribe(signal, { stop, onlyIfFatal: !signals && signal === 'SIGINT' }));
    }
    server.once('close', () => void this.registering.end());
  }

  /** Deregisters the server, which goes on serving, and waits until calls have stopped arriving. */
  drain(): Promise<void> {
    this.#draining ??= this.#drain();
    return this.#draining;
  }

  async #drain(): Promise<void> {
    this.#connections.endKeepAlive();
    // After a stall, the core's result can come before the requests that arrived meanwhile.
    while (!(await this.registering.core.drain(performance.now() - this.#connections.lastCall))) await nextTurn();
    this.#isDrained = true;
  }

  /** No event precedes the closing of the port, and `close` is emitted only after the last connection. */
  #deferClose(): void {
    const server = this.#server;
    const { close } = server;
    server.close = (callback) => {
      if (this.#isDrained) {
        closeConnectionsWhenIdle(server);
        return close.call(server, callback);
      }
      if (cluster.worker?.exitedAfterDisconnect) {
        // After `worker.disconnect()` Node accepts no connection here, so only the open ones are left to drain.
        void this.drain().then(() => server.getConnections((_, count) => count && closeConnectionsWhenIdle(server)));
        return Server.prototype.close.call(server, callback);
      }
      void this.drain().then(() => {
        closeConnectionsWhenIdle(server);
        close.call(server, callback);
      });
      return server;
    };
  }
}

/** Node closes only those that are idle when the port closes; the others would stay for their keep-alive timeout. */
function closeConnectionsWhenIdle(server: Server): void {
  untilClosed(server, () => (server as Partial<HttpServer>).closeIdleConnections?.());
}

function untilClosed(server: Server, sweep: () => void): void {
  const timer = setInterval(sweep, SWEEP_MS).unref();
  server.once('close', () => clearInterval(timer));
}

/** Calls `start` if the server listens, or else synchronously when it does. */
export function whenListening(server: Server, start: () => void): void {
  if (server.listening) start();
  else server.prependOnceListener('listening', start);
}
