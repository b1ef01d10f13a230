/** What a channel's calls need to know about its service. It outlasts the client. */

import type { Instance } from '../../../native/index.js';
import type { Client } from '../../client.js';
import { QuorateError } from '../../errors.js';
import { hostAndPort } from '../attempts.js';

/** Identifies an address in the form of either Quorate or grpc-js. */
export function keyOf(address: string | { host: string; port: number }): string {
  const { host, port } = typeof address === 'string' ? hostAndPort(address) : address;
  return `${host} ${port}`;
}

/** The service of one channel. */
export class Target {
  readonly client: Client;
  readonly service: string;
  #instances: { id: string; key: string }[] = [];
  #hasPolicy = false;

  constructor(client: Client, service: string) {
    this.client = client;
    this.service = service;
  }

  /** Notes the instances that the channel connects to. */
  update(instances: readonly Instance[]): void {
    this.#instances = instances.map(({ id, address }) => ({ id, key: keyOf(address) }));
    this.hasPolicy();
  }

  /** Whether the service has a policy; after the client has closed, whether it last had one. */
  hasPolicy(): boolean {
    try {
      this.#hasPolicy = this.client.policy(this.service) !== null;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
    return this.#hasPolicy;
  }

  /** The ids of the instances at other addresses. */
  others(key: string): string[] {
    return this.#instances.filter((instance) => instance.key !== key).map(({ id }) => id);
  }
}
