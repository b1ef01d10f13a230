/** What the adapters of web frameworks share: registering the address a server listens at. */

import { isIPv6 } from 'node:net';
import type { AddressInfo } from 'node:net';
import type { Client } from '../client.js';
import { InvalidArgumentError } from '../errors.js';
import { warn } from '../logs.js';
import { native, run } from '../native.js';
import { type Duration, known } from '../options.js';
import { passes, REGISTER, type RegisterOptions, Registration } from '../registration.js';
import { testing } from '../testing.js';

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
  /** @internal */
  readonly core: native.Serving;
  readonly #registered: Promise<Registration | null>;

  /** `worker` tells the servers that share a port apart. */
  constructor(client: Client, service: string, listening: AddressInfo | string | null, options: ServeOptions, worker?: number) {
    const { address, check, checkIntervalMs, ...given } = options;
    const reached = reachedAt(address, listening);
    if (worker !== undefined) given.id ??= `${reached}#${worker}`;
    this.core = new native.Serving(worker !== undefined);
    const register = async (): Promise<Registration | null> => {
      // Checked beforehand, so that a worker is up by the time it replaces another.
      if (check) given.status ??= (await passes(check, FIRST_CHECK_MS)) ? 'up' : 'starting';
      const instance = { ...known<RegisterOptions>(given, REGISTER), address: reached };
      const listed = await run(() => client.core.serve(this.core, service, instance), undefined);
      const registration = listed ? new Registration(listed, client.keeper) : null;
      if (check) registration?.check(check, { intervalMs: checkIntervalMs });
      return registration;
    };
    this.#registered = register().catch(async (error) => {
      if (error?.code !== 'closed') warn(`the server is not registered: ${String(error)}`);
      await this.core.leave();
      return null;
    });
    testing()?.track(this);
  }

  /** The registration; `null` if it was ended, or refused, before. */
  get registered(): Promise<Registration | null> {
    return this.#registered;
  }

  /** Deregisters it; a second call waits for the first. */
  async end(): Promise<void> {
    await this.core.leave();
    void this.#registered.then((registration) => registration?.deregister()).catch(() => {});
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.end();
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
