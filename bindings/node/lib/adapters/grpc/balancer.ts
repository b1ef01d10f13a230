/** A grpc-js load balancer that keeps a connection to each instance, and sends each call to its pick. */

import type { ChannelOptions, experimental, ServiceConfig } from '@grpc/grpc-js';
import { hostAndPort } from '../attempts.js';
import { memoized } from '../memo.js';
import { type Connection, calls, type Grpc } from './call.js';

const NAME = 'quorate';

/** How often a call that waits for readiness picks again: a change of policy is no event of the channel. */
const REPICK_INTERVAL_MS = 1_000;

/** Identifies an address in the form of either Quorate or grpc-js. */
function keyOf({ host, port }: { host: string; port: number }): string {
  return `${host} ${port}`;
}

const keyOfAddress = memoized((address: string) => keyOf(hostAndPort(address)));

/** Registers the balancer, and returns the service config that selects it. */
export function registerBalancer(grpc: Grpc): ServiceConfig {
  const { READY, CONNECTING, IDLE, TRANSIENT_FAILURE } = grpc.connectivityState;
  const { LeafLoadBalancer, PickResultType, UnavailablePicker, createChildChannelControlHelper } = grpc.experimental;
  const queue = {
    pickResultType: PickResultType.QUEUE,
    subchannel: null,
    status: null,
    onCallStarted: null,
    onCallEnded: null,
  };

  class Config implements experimental.TypedLoadBalancingConfig {
    static createFromJson(): Config {
      return new Config();
    }

    getLoadBalancerName(): string {
      return NAME;
    }

    toJsonObject(): object {
      return { [NAME]: {} };
    }
  }

  class Balancer implements experimental.LoadBalancer, experimental.Picker {
    readonly #channel: experimental.ChannelControlHelper;
    readonly #leaves = new Map<string, experimental.LeafLoadBalancer>();
    #lastError: string | null = null;
    #updating = false;
    #repick: NodeJS.Timeout | undefined;

    constructor(channel: experimental.ChannelControlHelper) {
      this.#channel = channel;
    }

    updateAddressList(
      endpoints: experimental.StatusOr<experimental.Endpoint[]>,
      _config: experimental.TypedLoadBalancingConfig,
      channelOptions: ChannelOptions,
      note: string,
    ): boolean {
      if (!endpoints.ok) return true;
      // Channels share a connection only if their options are equal, and each has its own selector.
      const { [grpc.experimental.CHANNEL_ARGS_CONFIG_SELECTOR_KEY]: _selector, ...options } = channelOptions;
      const listed = new Map(endpoints.value.map((one) => [keyOf(one.addresses[0] as never), one]));
      const helper = createChildChannelControlHelper(this.#channel, {
        updateState: (_state, _picker, error) => {
          this.#lastError = error ?? this.#lastError;
          this.#publish();
        },
      });
      this.#updating = true;
      for (const [key, leaf] of this.#leaves) {
        if (listed.has(key)) continue;
        leaf.destroy();
        this.#leaves.delete(key);
      }
      for (const [key, endpoint] of listed) {
        if (this.#leaves.has(key)) continue;
        const leaf = new LeafLoadBalancer(endpoint, helper, options, note);
        this.#leaves.set(key, leaf);
        leaf.startConnecting();
      }
      this.#updating = false;
      this.#publish();
      return true;
    }

    pick(args: experimental.PickArgs): experimental.PickResult {
      const call = calls.get(args.extraPickInfo);
      if (call === undefined) return this.#fail(args, 'the channel has no quorate resolver');
      try {
        const address = call.choose((candidate) => this.#connection(candidate));
        if (address === null) return this.#fail(args, `no instance can be reached: ${this.#lastError}`);
        const chosen = this.#leaves.get(keyOfAddress(address));
        if (chosen?.getConnectivityState() !== READY) return queue;
        call.send(args.metadata);
        return chosen.getPicker().pick(args);
      } catch (error) {
        return this.#fail(args, error instanceof Error ? error.message : String(error));
      }
    }

    exitIdle(): void {}

    resetBackoff(): void {}

    destroy(): void {
      clearTimeout(this.#repick);
      for (const leaf of this.#leaves.values()) leaf.destroy();
      this.#leaves.clear();
    }

    getTypeName(): string {
      return NAME;
    }

    #inState(state: number): experimental.LeafLoadBalancer[] {
      return [...this.#leaves.values()].filter((leaf) => leaf.getConnectivityState() === state);
    }

    #connection(address: string): Connection {
      const state = this.#leaves.get(keyOfAddress(address))?.getConnectivityState();
      if (state === undefined) return 'unknown';
      if (state === READY) return 'ready';
      return state === TRANSIENT_FAILURE ? 'failed' : 'connecting';
    }

    #fail(args: experimental.PickArgs, message: string): experimental.PickResult {
      if (args.metadata.getOptions().waitForReady) {
        this.#repick ??= setTimeout(() => {
          this.#repick = undefined;
          this.#publish();
        }, REPICK_INTERVAL_MS).unref();
      }
      return new UnavailablePicker({ details: `quorate: ${message}` }).pick(args);
    }

    /** Gives the channel its state, which also makes waiting calls pick again. */
    #publish(): void {
      if (this.#updating) return;
      this.#updating = true;
      for (const leaf of this.#inState(IDLE)) leaf.exitIdle();
      this.#updating = false;
      const failed = this.#inState(TRANSIENT_FAILURE).length === this.#leaves.size;
      const unready = this.#leaves.size === 0 ? IDLE : failed ? TRANSIENT_FAILURE : CONNECTING;
      const state = this.#inState(READY).length > 0 ? READY : unready;
      this.#channel.updateState(state, this, failed ? this.#lastError : null);
    }
  }

  grpc.experimental.registerLoadBalancerType(NAME, Balancer, Config);
  return { loadBalancingConfig: [{ [NAME]: {} }], methodConfig: [] };
}
