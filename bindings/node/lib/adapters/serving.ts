/** The life of a registered server, for every framework: register, deregister, drain, close. */

import cluster from 'node:cluster';
import type { Server as HttpServer, ServerResponse } from 'node:http';
import { Server } from 'node:net';
import { performance } from 'node:perf_hooks';
import { clearInterval, setInterval } from 'node:timers';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../client.js';
import { InvalidArgumentError } from '../errors.js';
import { warn } from '../logs.js';
import { callable, type Duration, known, type Parsed } from '../options.js';
import { atMost } from '../waiting.js';
import { Registering, type ServeOptions } from './registering.js';
import { subscribe } from './signals.js';
import { announceAfter, workerNumber } from './workers.js';

/** How a server is registered, and when it ends. */
export interface ServingOptions extends ServeOptions {
  /** Signals at which the server is drained and closed. Unless the program handles the signal, it then ends the
   * process. By default SIGTERM, and SIGINT if the program does not handle it. */
  signals?: NodeJS.Signals | readonly NodeJS.Signals[] | undefined;
  /** How long such a signal waits for requests in flight; 20,000 ms by default. */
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

/** Calls have stopped arriving when there has been none for this long. */
const QUIET_MS = 250;
/** The longest wait for the deregistration, and then for calls to stop. */
const MAX_WAIT_MS = 3_000;
/** Calls to a worker never stop while others keep its address listed. This is more than the second for which a push
 * can be throttled, and less than PM2's `kill_timeout`. */
const MAX_WORKER_WAIT_MS = 1_100;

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
  readonly #maxWaitMs: number;
  readonly #isWorkerAtOnlyAddress: () => Promise<boolean | undefined>;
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
    const { signals, drainTimeoutMs = 20_000, ...register } = options;
    const worker = workerNumber(server);
    this.#server = server;
    this.#maxWaitMs = worker === undefined ? MAX_WAIT_MS : MAX_WORKER_WAIT_MS;
    this.registering = new Registering(client, service, server.address(), register, worker);
    this.#isWorkerAtOnlyAddress = async () =>
      worker !== undefined && atMost(QUIET_MS, isOnlyAddress(client, this.registering));
    announceAfter(this.registering.registered);
    this.#deferClose();

    const closed = new Promise((resolve) => server.once('close', resolve));
    const close = async (): Promise<void> => {
      await this.drain();
      // The program's own signal handler closes the server first, so that its callback gets no error.
      await nextTurn();
      await closeApplication();
      await closed;
    };
    const stop = () => atMost(drainTimeoutMs, close()).catch((error) => warn(`closing ${service} failed: ${error}`));
    for (const signal of typeof signals === 'string' ? [signals] : (signals ?? (['SIGTERM', 'SIGINT'] as const))) {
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
    const server = this.#server;
    let isQuiet = false;
    const onCall = (): void => {
      isQuiet = false;
    };
    const onRequest = (_: unknown, response: ServerResponse): void => {
      onCall();
      // Closing a connection without notice would race with the caller's next request on it.
      response.shouldKeepAlive = false;
    };
    server.on('connection', onCall).on('stream', onCall);
    // A first listener would switch an HTTP/2 server to its compatibility API.
    if (server.listenerCount('request') > 0) server.prependListener('request', onRequest);
    server.once('close', () => server.off('connection', onCall).off('stream', onCall).off('request', onRequest));

    const untilQuiet = async (): Promise<void> => {
      const deadline = performance.now() + this.#maxWaitMs;
      isQuiet = false;
      for (let left = this.#maxWaitMs; !isQuiet && left > 0; left = deadline - performance.now()) {
        isQuiet = true;
        await sleep(Math.min(QUIET_MS, left));
        // After a stall, timers run before the requests that arrived meanwhile.
        await nextTurn();
      }
    };
    // Callers that have no other address would fail while this port still serves, so it stays listed to the end.
    const staysListed = await this.#isWorkerAtOnlyAddress();
    if (staysListed) await untilQuiet();
    await atMost(this.#maxWaitMs, this.registering.end());
    if (!staysListed || !(await this.#isWorkerAtOnlyAddress())) await untilQuiet();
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

async function isOnlyAddress(client: Client, { registered }: Registering): Promise<boolean> {
  const own = await registered;
  const view = own && (await client.discover(own.service).catch(() => null));
  return view?.instances.every(({ address, status }) => address === own?.address || status !== 'up') ?? false;
}

/** Node closes only those that are idle when the port closes; the others would stay for their keep-alive timeout. */
function closeConnectionsWhenIdle(server: Server): void {
  const timer = setInterval(() => (server as Partial<HttpServer>).closeIdleConnections?.(), QUIET_MS).unref();
  server.once('close', () => clearInterval(timer));
}

/** Calls `start` if the server listens, or else synchronously when it does. */
export function whenListening(server: Server, start: () => void): void {
  if (server.listening) start();
  else server.prependOnceListener('listening', start);
}
