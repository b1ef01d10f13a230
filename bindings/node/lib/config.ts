/** Live configuration. Snapshots are decoded, validated and read here, on the event loop. */

import { inspect } from 'node:util';
import { isPromise } from 'node:util/types';
import type { ConfigRejection } from '../native/index.js';
import { ClosedError, fromNative, type QuorateError } from './errors.js';
import { call, type native, run, type Timeout, type Waiting } from './native.js';
import { callable, known } from './options.js';
import { Stream } from './stream.js';
import { testing } from './testing.js';

/** The options of a configuration. `timeoutMs` and `signal` apply only to opening it. */
export interface ConfigOptions<Values> extends Timeout {
  /** Reads the configuration document `NAME` or `NAMESPACE/NAME` instead of the keys under a prefix. */
  document?: boolean | undefined;
  /** Decodes every value as JSON. A snapshot with any other value is rejected. */
  json?: boolean | undefined;
  /** Sees each snapshot before it is put in force, and rejects it by throwing or by returning `false`. The last
   * accepted snapshot then stays. It must be synchronous. */
  validator?: ((snapshot: ConfigSnapshot<Values>) => unknown) | undefined;
}

/** How current a configuration is. */
export interface ConfigFreshness {
  /** `live`: as the cluster has it. `stale`: no server responds, the newest values were rejected, or it is
   * closed. `snapshot`: from disk. */
  state: 'live' | 'stale' | 'snapshot';
  /** Milliseconds since the values were last confirmed as current. */
  ageMs: number;
  /** Why the servers cannot be watched now. */
  error: QuorateError | null;
}

type Key<Values> = keyof Values & string;

/** The values under a prefix at one revision, by their keys relative to it. It never changes. */
export class ConfigSnapshot<Values = Record<string, Buffer>> implements Iterable<[Key<Values>, Values[Key<Values>]]> {
  readonly #values = new Map<string, unknown>();
  readonly #json: boolean;
  /** The store's revision at which the prefix had these values. */
  readonly revision: number;

  /** @internal */
  constructor({ revision, keys, values }: native.Candidate, json: boolean, accepted?: ConfigSnapshot<Values>) {
    keys.forEach((key, index) => {
      const bytes = values[index];
      if (bytes) this.#values.set(key, json ? frozenJson(bytes) : bytes);
      else if (accepted) this.#values.set(key, accepted.#values.get(key));
    });
    this.#json = json;
    this.revision = revision;
    Object.freeze(this);
  }

  /** The number of keys. */
  get size(): number {
    return this.#values.size;
  }

  /** A key's value; `undefined` if there is no such key. */
  get<K extends Key<Values>>(key: K): Values[K] | undefined {
    const value = this.#values.get(key);
    // A Buffer cannot be frozen, so each reader gets a copy.
    return (this.#json || value === undefined ? value : Buffer.from(value as Buffer)) as Values[K] | undefined;
  }

  has(key: string): boolean {
    return this.#values.has(key);
  }

  /** The keys, in order. */
  keys(): IterableIterator<Key<Values>> {
    return this.#values.keys() as IterableIterator<Key<Values>>;
  }

  /** Pairs of key and value, as `Object.fromEntries` takes them. */
  *[Symbol.iterator](): IterableIterator<[Key<Values>, Values[Key<Values>]]> {
    for (const key of this.keys()) yield [key, this.get(key) as Values[Key<Values>]];
  }
}

const decoder = new TextDecoder();

function frozenJson(bytes: Buffer): unknown {
  return JSON.parse(decoder.decode(bytes), (_, value) => Object.freeze(value));
}

/** The keys under a prefix, kept current until it or its client is closed. Reads come from memory, and change only
 * across an `await`. It does not keep the process alive. */
export class Config<Values = Record<string, Buffer>> implements Disposable {
  readonly #config: native.Config;
  readonly #json: boolean;
  readonly #validator: ConfigOptions<Values>['validator'];
  /** Set before `open` returns. */
  #current!: ConfigSnapshot<Values>;
  /** The prefix, with its trailing slash. */
  readonly prefix: string;

  private constructor(config: native.Config, json: boolean, validator: ConfigOptions<Values>['validator']) {
    this.#config = config;
    this.#json = json;
    this.#validator = validator;
    this.prefix = config.prefix;
  }

  /** @internal */
  static async open<Values>(
    core: native.Core,
    prefix: string,
    options: ConfigOptions<Values> | undefined,
  ): Promise<Config<Values>> {
    const {
      document = false,
      json = false,
      validator,
      timeoutMs,
      signal,
    } = known(options, ['document', 'json', 'validator', 'timeoutMs', 'signal']);
    if (validator !== undefined) callable('validator', validator);
    const source = call(() => core.config(prefix, document, json, validator !== undefined, timeoutMs));
    const config = new Config(source, json, validator);
    try {
      while (!config.#current) config.#review(await run((cancel) => source.nextCandidate(false, cancel), signal));
      await run((cancel) => source.saved(cancel), signal);
    } catch (error) {
      config.close();
      throw error;
    }
    void config.#update();
    testing()?.track(config);
    return config;
  }

  async #update(): Promise<void> {
    try {
      for (;;) this.#review(await this.#config.nextCandidate(true));
    } catch (error) {
      // The core reports nothing else once a snapshot is accepted.
      if (!(fromNative(error) instanceof ClosedError)) throw error;
    }
  }

  #review(candidate: native.Candidate): void {
    try {
      const snapshot = new ConfigSnapshot(candidate, this.#json, this.#current);
      const verdict = this.#validator?.call(undefined, snapshot);
      if (verdict === false) throw new Error('the validator returned false');
      if (isPromise(verdict)) {
        verdict.catch(() => {});
        throw new Error('the validator returned a promise; it must be synchronous');
      }
      this.#current = snapshot;
      this.#config.accept();
    } catch (error) {
      this.#config.reject(messageOf(error));
    }
  }

  /** A key's current value; `undefined` if there is no such key. */
  get<K extends Key<Values>>(key: K): Values[K] | undefined {
    return this.#current.get(key);
  }

  /** The current values. Keep one snapshot across an `await` to read keys that belong together. */
  snapshot(): ConfigSnapshot<Values> {
    return this.#current;
  }

  get freshness(): ConfigFreshness {
    const { error, ...freshness } = this.#config.freshness();
    return { ...freshness, error: error && (fromNative(Object.assign(new Error(), error)) as QuorateError) };
  }

  /** Why the newest values are not in force; `null` if they are. */
  get rejection(): ConfigRejection | null {
    return this.#config.rejection();
  }

  /** The current snapshot, then each later one. A slow reader skips to the newest. */
  changes(options?: Waiting): Stream<ConfigSnapshot<Values>> {
    const { signal } = known(options, ['signal']);
    let last: ConfigSnapshot<Values> | undefined;
    return new Stream(this.#config.changes(), signal, () => {
      if (last === this.#current) return undefined;
      last = this.#current;
      return last;
    });
  }

  /** Stops the updates and ends the streams of `changes`. Reads keep returning the last values. */
  close(): void {
    this.#config.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** A validator can throw anything, including an error of another realm or a list of problems. */
function messageOf(error: unknown): string {
  const message = (error as Partial<Error> | null | undefined)?.message ?? error;
  return typeof message === 'string' ? message : inspect(message);
}
