/** A grpc-js load balancer that keeps a connection to each instance, and sends calls round robin or by their picks. */

import type { ChannelOptions, experimental, ServiceConfig } from '@grpc/grpc-js';
import { type Connection, calls, type Grpc } from './call.js';
import { keyOf } from './target.js';

const NAME = 'quorate';

/** How often a call that waits for readiness picks again: a change of policy is no event of the channel. */
const REPICK_INTERVAL_MS = 1_000;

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
    /** Starts at random, so that new channels do not all begin with the same instance. */
    #turn = Math.floor(Math.random() * 2 ** 20);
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
      const { unrouted } = call;
      const down = this.#allFailed();
      let failure = `no instance can be reached: ${this.#lastError}`;
      // A round-robin call picks here only to report that it found no instance.
      if (!unrouted || call.intercepted || down) {
        try {
          const address = call.choose((candidate) => this.#connection(candidate));
          const chosen = address === null ? undefined : this.#leaves.get(keyOf(address));
          if (chosen?.getConnectivityState() === READY) {
            call.send(args.metadata);
            return chosen.getPicker().pick(args);
          }
          if (address !== null && (!unrouted || down)) return queue;
        } catch (error) {
          failure = error instanceof Error ? error.message : String(error);
        }
      }
      // Like grpc-js's `round_robin`, a call without a policy waits while the service has no instances.
      if (!unrouted || (down && this.#leaves.size > 0)) return this.#fail(args, failure);
      const ready = [...this.#leaves].filter(([, leaf]) => leaf.getConnectivityState() === READY);
      const next = ready[this.#turn % ready.length];
      if (next === undefined) return queue;
      this.#turn += 1;
      call.sendTo(next[0], args.metadata);
      return next[1].getPicker().pick(args);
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

    #allFailed(): boolean {
      return this.#inState(TRANSIENT_FAILURE).length === this.#leaves.size;
    }

    #connection(address: string): Connection {
      const state = this.#leaves.get(keyOf(address))?.getConnectivityState();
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
      const failed = this.#allFailed();
      const unready = this.#leaves.size === 0 ? IDLE : failed ? TRANSIENT_FAILURE : CONNECTING;
      const state = this.#inState(READY).length > 0 ? READY : unready;
      this.#channel.updateState(state, this, failed ? this.#lastError : null);
    }
  }

  grpc.experimental.registerLoadBalancerType(NAME, Balancer, Config);
  return { loadBalancingConfig: [{ [NAME]: {} }], methodConfig: [] };
}
