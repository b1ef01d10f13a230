/** What the adapters of web frameworks share: registering the address a server listens at. */

import { isIPv6 } from 'node:net';
import type { AddressInfo } from 'node:net';
import type { Client } from '../client.js';
import { InvalidArgumentError, QuorateError } from '../errors.js';
import type { RegisterOptions, Registration } from '../registration.js';

/** How a server is registered: what `Client.register` takes, and where it is reached. */
export interface ServeOptions extends Omit<RegisterOptions, 'signal'> {
  /** `host` or `host:port`, where others reach it. By default what it listens at; for a server that
   * listens on all interfaces, the local address of the connection to Quorate. */
  address?: string | undefined;
}

/** Milliseconds before another attempt to register. */
const SHORTEST_PAUSE = 500;
const LONGEST_PAUSE = 10_000;

/** A server that is registered as soon as a server of Quorate answers, until it is ended. */
export class Registering implements AsyncDisposable {
  readonly #ended = new AbortController();
  readonly #registered: Promise<Registration | null>;
  #ending: Promise<void> | undefined;

  constructor(client: Client, service: string, listening: AddressInfo | string | null, options: ServeOptions) {
    const { address, ...register } = options;
    const reached = reachedAt(address, listening);
    this.#registered = this.#register(() => {
      const signal = this.#ended.signal;
      return client.register(service, reached, { ...register, signal });
    });
  }

  /** The registration; `null` if it was ended, or refused, before. */
  get registered(): Promise<Registration | null> {
    return this.#registered;
  }

  /** Deregisters it; a second call waits for the first. */
  end(): Promise<void> {
    this.#ending ??= this.#end();
    return this.#ending;
  }

  async #end(): Promise<void> {
    this.#ended.abort();
    const registration = await this.#registered;
    try {
      await registration?.deregister();
    } catch (error) {
      // No server answers now: one is told as soon as it does, or the instance goes by its TTL.
      if (!(error instanceof QuorateError)) throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.end();
  }

  async #register(register: () => Promise<Registration>): Promise<Registration | null> {
    for (let pause = SHORTEST_PAUSE; ; pause = Math.min(pause * 2, LONGEST_PAUSE)) {
      try {
        return await register();
      } catch (error) {
        if (this.#ended.signal.aborted) return null;
        if (!(error instanceof QuorateError) || !error.retryable) {
          process.emitWarning(`the server is not registered: ${String(error)}`, { type: 'QuorateWarning' });
          return null;
        }
      }
      await this.#pause(pause);
      if (this.#ended.signal.aborted) return null;
    }
  }

  /** Does not keep the process alive: the server does. */
  #pause(milliseconds: number): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#ended.signal.removeEventListener('abort', done);
        resolve();
      };
      const timer = setTimeout(done, milliseconds).unref();
      this.#ended.signal.addEventListener('abort', done);
    });
  }
}

function reachedAt(address: string | undefined, listening: AddressInfo | string | null): string {
  if (listening === null || typeof listening === 'string') {
    throw new InvalidArgumentError('only a server that listens on a TCP port can be registered');
  }
  // Node's default, `::`, also accepts IPv4, so it is registered as a port alone.
  const given = address ?? (listening.address === '::' ? '' : listening.address);
  if (/^\d+$/.test(given) && Number(given) > 0) return given;
  const [, host = isIPv6(given) ? `[${given}]` : given, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(given) ?? [];
  return `${host}:${Number(port) || listening.port}`;
}
