/** What the adapters of web frameworks share: registering the address a server listens at. */

import { isIPv6 } from 'node:net';
import type { AddressInfo } from 'node:net';
import type { Client } from '../client.js';
import { InvalidArgumentError, QuorateError } from '../errors.js';
import { warn } from '../logs.js';
import { native } from '../native.js';
import type { Duration } from '../options.js';
import { passes } from '../registration.js';
import type { RegisterOptions, Registration } from '../registration.js';
import { retry } from '../retry.js';

/** How a server is registered: what `Client.register` takes, and where it is reached. */
export interface ServeOptions extends Omit<RegisterOptions, 'signal'> {
  /** `host` or `host:port`, where others reach it. By default what it listens at; for a server that
   * listens on all interfaces, the local address of the connection to Quorate. */
  address?: string | undefined;
  /** A health check, as `Registration.check` takes it. The instance is `starting` until it first passes. */
  check?: (() => boolean | Promise<boolean>) | undefined;
  /** Milliseconds between health checks; 3,000 by default. */
  checkIntervalMs?: Duration | undefined;
}

/** How long the registration waits for the first health check. */
const FIRST_CHECK_MS = 1_000;

/** A server that is registered as soon as a server of Quorate answers, until it is ended. */
export class Registering implements AsyncDisposable {
  readonly #ended = new AbortController();
  readonly #registered: Promise<Registration | null>;
  #ending: Promise<void> | undefined;

  /** `worker` tells the servers that share a port apart. */
  constructor(client: Client, service: string, listening: AddressInfo | string | null, options: ServeOptions, worker?: number) {
    const { address, check, checkIntervalMs, ...register } = options;
    const reached = reachedAt(address, listening);
    if (worker !== undefined) register.id ??= `${reached}#${worker}`;
    this.#registered = this.#register(client, service, async (signal) => {
      // Checked beforehand, so that a worker is up by the time it replaces another.
      if (check) register.status = options.status ?? ((await passes(check, FIRST_CHECK_MS)) ? 'up' : 'starting');
      const registration = await client.register(service, reached, { ...register, signal });
      try {
        if (check) registration.check(check, { intervalMs: checkIntervalMs });
      } catch (error) {
        await registration.deregister();
        throw error;
      }
      return registration;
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

  async #register(client: Client, service: string, register: (signal: AbortSignal) => Promise<Registration>): Promise<Registration | null> {
    const { signal } = this.#ended;
    let hasWarned = false;
    const report = (error: unknown): never => {
      // The core reports an outage itself.
      if (!hasWarned && error instanceof QuorateError && error.retryable && client.connectionState === 'connected') {
        hasWarned = true;
        warn(`${service} is not registered yet, retrying: ${String(error)}`);
      }
      throw error;
    };
    try {
      const registration = await retry(() => register(signal).catch(report), { signal, ref: false });
      if (hasWarned) warn(`${service} is registered at ${registration.address}`);
      return registration;
    } catch (error) {
      if (!signal.aborted) warn(`the server is not registered: ${String(error)}`);
      return null;
    }
  }
}

function reachedAt(address: string | undefined, listening: AddressInfo | string | null): string {
  if (listening === null || typeof listening === 'string') {
    throw new InvalidArgumentError('only a server that listens on a TCP port can be registered');
  }
  // Node's default, `::`, also accepts IPv4, so it is registered as a port alone.
  const given = native.bareAddress(String(address ?? (listening.address === '::' ? '' : listening.address)));
  if (/^\d+$/.test(given) && Number(given) > 0) return given;
  const [, host = isIPv6(given) ? `[${given}]` : given, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(given) ?? [];
  return `${host}:${Number(port) || listening.port}`;
}
