/** gRPC channels with service names for targets, and the interceptors of both sides. */

import type { ChannelOptions, experimental } from '@grpc/grpc-js';
import type { Client } from '../client.js';
import { QuorateError } from '../errors.js';
import type { Stream } from '../stream.js';
import type { ServiceEvent, ServiceView } from '../../native/index.js';
import { hostAndPort } from './attempts.js';
import { registerBalancer } from './grpc/balancer.js';
import { checkVersion, configSelector } from './grpc/call.js';
import type { Grpc } from './grpc/call.js';

export type { OutgoingRequest } from './attempts.js';
export { clientInterceptor } from './grpc/client.js';
export type { GrpcOptions } from './grpc/client.js';
export { serverInterceptor } from './grpc/server.js';
export type { IncomingCall } from './grpc/server.js';
export type { MiddlewareOptions } from './provider.js';

/** Milliseconds before a watch that failed is made again. */
const PAUSE = 1_000;

/**
 * Makes `quorate:///shop` a target for clients of `grpc`, the module `@grpc/grpc-js`. `client` picks an
 * instance of the service `shop` for each call, and its policy's `timeout` applies.
 * `scheme`: another name than `quorate`, for a second client.
 *
 * Retries, `try_timeout`, labels, spans and the context of the current request need `clientInterceptor`.
 */
export function registerResolver(client: Client, grpc: Grpc, scheme = 'quorate'): void {
  checkVersion(grpc);
  const serviceConfig = registerBalancer(grpc);

  class Resolver implements experimental.Resolver {
    readonly #listener: experimental.ResolverListener;
    readonly #service: string;
    readonly #selector: experimental.ConfigSelector;
    #events: Stream<ServiceEvent> | undefined;
    #again: NodeJS.Timeout | undefined;

    constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener, _options: ChannelOptions) {
      this.#listener = listener;
      this.#service = target.path;
      this.#selector = configSelector(grpc, client, target.path);
    }

    /** Follows the service, if it does not already: what changes is told without asking. */
    updateResolution(): void {
      if (this.#events !== undefined || this.#again !== undefined) return;
      try {
        this.#events = client.watchService(this.#service);
      } catch (error) {
        this.#failed(error);
        return;
      }
      // Its events do not keep the process alive.
      this.#events.on('data', ({ view }) => this.#tell(view));
      this.#events.on('error', (error) => this.#failed(error));
    }

    destroy(): void {
      clearTimeout(this.#again);
      this.#again = undefined;
      this.#events?.close();
      this.#events = undefined;
    }

    #tell(view: ServiceView): void {
      // Picks return standby instances when no other can take a call.
      const up = view.instances.filter(
        ({ status, weight, metadata }) => (status === 'up' || 'quorate.standby' in metadata) && weight > 0,
      );
      const endpoints = up.map(({ address }) => ({ addresses: [hostAndPort(address)] }));
      const { statusOrFromValue, CHANNEL_ARGS_CONFIG_SELECTOR_KEY } = grpc.experimental;
      const attributes = { [CHANNEL_ARGS_CONFIG_SELECTOR_KEY]: this.#selector };
      this.#listener(statusOrFromValue(endpoints), attributes, statusOrFromValue(serviceConfig), `quorate: ${this.#service}`);
    }

    #failed(error: unknown): void {
      this.destroy();
      const details = `quorate: ${error instanceof Error ? error.message : String(error)}`;
      const status = { code: grpc.status.UNAVAILABLE, details };
      this.#listener(grpc.experimental.statusOrFromError(status), {}, null, '');
      if (error instanceof QuorateError && !error.retryable) return;
      this.#again = setTimeout(() => {
        this.#again = undefined;
        this.updateResolution();
      }, PAUSE).unref();
    }

    static getDefaultAuthority(target: experimental.GrpcUri): string {
      return target.path;
    }
  }
  grpc.experimental.registerResolver(scheme, Resolver);
}
