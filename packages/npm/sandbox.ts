// A throwaway server that stands in for an application's cluster.
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createServer, type RequestListener } from 'node:http';
import timers from 'node:timers/promises';
import { Hook, rejectOpenClients } from './hook.js';
import { listen, type Relay, startRelay } from './network.js';
import { type Client, type Config, type Guard, type KeyValue, type Registration, sdk, type WebServer } from './sdk.js';
import { binaryPath, checked, type Server, type ServerOptions, startServer } from './server.js';

// Taken before a test installs fake timers.
const sleep = timers.setTimeout;
const now = performance.now.bind(performance);

/** A global, because a test runner may load this module once for a setup file and again for the tests. */
const RUNNING = Symbol.for('quorate.sandbox');

const PARTITION_CHECKPOINT = /(__quorate\/partitions\/[^/]+)\/checkpoints\//;
const PARTITION_WORKER = /(__quorate\/partitions\/[^/]+)\/workers\/(.*)/;
/** The exit code of `quorate config publish --wait` if a program rejects the version. */
const REJECTED = 11;

/** The fields of a stub's instance, for selectors and policies. */
export interface StubOptions {
  zone?: string | undefined;
  version?: string | undefined;
  metadata?: Record<string, string> | undefined;
}

interface Publication {
  /** With its namespace. */
  name: string;
  content: string;
  flags: readonly string[];
}

interface Stub {
  id: string;
  resources: { close(): unknown }[];
  startAgain(): Promise<void>;
}

/**
 * Starts a server, and redirects every client that this thread makes from then on to it. Rejects if a client is already
 * open. While a sandbox runs, resolves to that one. Needs the package `quorate`.
 */
export async function startSandbox(options: ServerOptions = {}): Promise<Sandbox> {
  const given = checked(options);
  const start = async () => {
    const server = await startServer({ ...given, flags: ['--push-interval=0', ...given.flags] });
    const relay = await startRelay(server.endpoint);
    try {
      // After the last wait, during which the application may have been imported.
      rejectOpenClients();
      return new Sandbox(server, relay, given.timeoutMs);
    } catch (error) {
      relay.close();
      await server.stop();
      throw error;
    }
  };
  if (!(RUNNING in globalThis)) Reflect.set(globalThis, RUNNING, start());
  return Reflect.get(globalThis, RUNNING).catch((error: unknown) => {
    Reflect.deleteProperty(globalThis, RUNNING);
    throw error;
  });
}

/** Each method resolves when all redirected clients have seen its effect, or rejects after `timeoutMs`. */
export class Sandbox implements AsyncDisposable {
  timeoutMs: number;
  readonly #server: Server;
  readonly #relay: Relay;
  readonly #hook: Hook;
  readonly #direct: Client;
  readonly #stubs = new Map<string, Stub>();
  readonly #publications: Publication[] = [];
  #keptPublications = 0;
  #kept = { keys: new Map<string, KeyValue>(), stubs: [] as Stub[], registrations: [] as Registration[] };

  /** @internal */
  constructor(server: Server, relay: Relay, timeoutMs: number) {
    this.timeoutMs = timeoutMs;
    this.#server = server;
    this.#relay = relay;
    this.#hook = new Hook(server.endpoint, relay.address);
    this.#direct = this.#hook.directClient();
  }

  /**
   * Lists `target` as an instance of `service`, in place of an earlier stub, in each client's namespace. `target` is
   * `HOST:PORT`, a port on 127.0.0.1, or a request listener such as an Express app, which then runs on a free port.
   */
  async stub(service: string, target: string | number | RequestListener, options?: StubOptions): Promise<void> {
    this.#rejectCut();
    await this.#removeStub(service);
    // A new id has a new circuit breaker.
    const id = `stub-${randomUUID()}`;
    const listener = typeof target === 'function' ? await listen(createServer(target)) : undefined;
    const address = listener?.address ?? (typeof target === 'number' ? `127.0.0.1:${target}` : (target as string));
    const resources: Stub['resources'] = listener ? [listener] : [];
    try {
      for (const namespace of this.#hook.namespaces) {
        const owner = this.#hook.directClient(namespace);
        resources.push(owner);
        await owner.register(service, address, { ...options, id });
      }
    } catch (error) {
      await closeAll(resources);
      throw error;
    }
    this.#stubs.set(service, { id, resources, startAgain: () => this.stub(service, target, options) });
    const action = `list the stub of '${service}', which must match its selector`;
    await this.#untilEach(action, (client) => lists(client, service, id));
  }

  /**
   * Publishes a configuration document, in each client's namespace unless `name` is `NAMESPACE/NAME`. `flags` are those
   * of `quorate config publish`. Rejects if the server refuses the content. A program's validator may still reject it.
   */
  async publish(name: string, content: string, flags: readonly string[] = []): Promise<void> {
    this.#rejectCut();
    const names = name.includes('/') ? [name] : [...this.#hook.namespaces].map((namespace) => `${namespace}/${name}`);
    for (const fullName of names) {
      const publication = { name: fullName, content, flags };
      await this.#publish(publication);
      this.#publications.push(publication);
    }
  }

  /** Makes the application lose the lock, leadership or permits of that name. Waits until it holds one. */
  async takeAway(name: string): Promise<void> {
    this.#rejectCut();
    await this.#until(`the application to hold a lock, leadership or permit named '${name}'`, async () => {
      // The earlier guards of a partition have the same key as its latest.
      const latest = new Map(this.#hook.created<Guard>('key').map((guard) => [guard.key.toString('hex'), guard]));
      const guards = [...latest.values()].filter((guard) => guard.name === name && !guard.isLost);
      return (await Promise.all(guards.map((guard) => this.#take(guard)))).includes(true);
    });
  }

  /**
   * Makes the schedule `name` run its next time now, or else `time`, and resolves to that time when the run has ended.
   * Waits until the application has called `run`. Rejects with the stored error if the job has failed.
   */
  async fire(name: string, time?: Date | number): Promise<Date> {
    this.#rejectCut();
    const run = await this.#direct.core.fireSchedule(name, time === undefined ? time : Number(time), this.timeoutMs);
    if (run.outcome !== 'succeeded') throw new Error(`the job '${name}' has failed: ${run.error ?? run.outcome}`);
    return new Date(run.scheduledMs);
  }

  /**
   * Resolves when the application has finished all items of a queue, and skips their delays. Rejects if the queue then
   * has dead letters.
   */
  async drain(name: string): Promise<void> {
    this.#rejectCut();
    const queue = this.#direct.queue(name);
    await this.#until(`the application to finish the items of queue '${name}'`, async () => {
      // A retry fails for an item that has become due, and is claimed.
      await Promise.allSettled((await queue.items({ state: 'delayed' })).map(({ id }) => queue.retry(id)));
      const { ready, claimed, delayed } = await queue.status();
      return ready + claimed + delayed === 0;
    });
    const [dead] = await queue.items({ state: 'dead' });
    if (dead) throw new Error(`an item of queue '${name}' has failed: ${dead.lastError}`);
  }

  /**
   * Makes the application hand a partition of `group` over, and resolves to its checkpoint when its function has
   * returned. The partition has no owner until `give`.
   */
  async take(group: string, partition: string | number): Promise<Buffer | null> {
    this.#rejectCut();
    return this.#direct.core.takePartition(group, String(partition), this.timeoutMs);
  }

  /** Returns a partition to the application, with `checkpoint` if that is given. Waits until a worker owns it. */
  async give(group: string, partition: string | number, checkpoint?: string | Uint8Array | null): Promise<void> {
    this.#rejectCut();
    await this.#direct.core.givePartition(group, String(partition), checkpoint, this.timeoutMs);
  }

  /** Makes the server unreachable. Each client is then `disconnected`, and its views are `stale`. */
  async cut(): Promise<void> {
    this.#relay.isCut = true;
    this.#relay.disconnect();
    const clients = this.#hook.clients();
    // An idle client would notice nothing.
    const watches = clients.map((client) => client.watch('sandbox'));
    try {
      await this.#untilEach('notice the cut', (client) => !clients.includes(client) || isCutOff(client));
    } finally {
      await closeAll(watches);
    }
  }

  /** Ends a cut. Each client is then `connected`, and its views are `live`. */
  async restore(): Promise<void> {
    if (!this.#relay.isCut) return;
    this.#relay.isCut = false;
    await this.#untilEach('reconnect', reconnects);
    const configs = this.#hook.created<Config>('snapshot');
    await this.#until('each configuration to reconnect', () => !configs.some(isInterrupted));
  }

  /**
   * Records the keys, documents, stubs and registrations that `reset` keeps. Waits for web servers that are still
   * registering.
   */
  async checkpoint(): Promise<void> {
    const registering = new Set(this.#hook.created<WebServer>('registered'));
    for (const each of registering) void each.registered.finally(() => registering.delete(each));
    await this.#until('each web server to register', () => registering.size === 0 || this.#relay.isCut);
    const keys = await this.#keys();
    this.#keptPublications = this.#publications.length;
    this.#kept = { keys, stubs: [...this.#stubs.values()], registrations: this.#hook.created('deregister') };
  }

  /**
   * Ends a cut, and returns to the last checkpoint. Guards that were acquired since then are lost, and so are partitions
   * whose own checkpoint has changed.
   */
  async reset(): Promise<void> {
    await this.restore();
    for (const service of this.#stubs.keys()) await this.#removeStub(service);
    await this.#resetRegistrations();
    await this.#resetKeys();
    await this.#resetDocuments();
    for (const stub of this.#kept.stubs) await stub.startAgain();
  }

  /** The last 64 KiB of the server's log. */
  log(): string {
    return this.#server.log();
  }

  /** Closes the clients, and stops the stubs and the server. Later clients reach no server. */
  async stop(): Promise<void> {
    if (this.#direct.connectionState === 'closed') return;
    Reflect.deleteProperty(globalThis, RUNNING);
    this.#relay.isCut = false;
    const stubs = [...this.#stubs.values()].flatMap((stub) => stub.resources);
    await closeAll([...this.#hook.clients(), ...stubs, this.#direct]);
    this.#relay.close();
    await this.#server.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #config(args: string[], content = ''): Promise<void> {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('QUORATE_')));
    const command = ['config', ...args, '--endpoints', this.#server.endpoint];
    return new Promise((resolve, reject) => {
      const { stdin } = execFile(binaryPath, command, { env }, (error, _, stderr) => {
        if (error && error.code !== REJECTED) reject(new Error(stderr.trim() || error.message));
        else resolve();
      });
      // The command's exit code says why it has not read its input.
      stdin?.on('error', () => {}).end(content);
    });
  }

  #publish({ name, content, flags }: Publication): Promise<void> {
    const waiting = ['--wait', `--timeout=${this.timeoutMs}ms`];
    return this.#config(['publish', '-', `--name=${name}`, ...flags, ...waiting], content);
  }

  async #resetDocuments(): Promise<void> {
    const changed = new Set(this.#publications.splice(this.#keptPublications).map(({ name }) => name));
    // A purge also drops the test's schema, parents and history.
    for (const name of changed) await this.#config(['delete', name, '--purge', '--force', '--yes']);
    for (const kept of this.#publications) if (changed.has(kept.name)) await this.#publish(kept);
  }

  async #removeStub(service: string): Promise<void> {
    const stub = this.#stubs.get(service);
    if (!stub) return;
    this.#stubs.delete(service);
    await closeAll(stub.resources);
    await this.#awaitRemoval(service, stub.id);
  }

  #awaitRemoval(service: string, id: string): Promise<void> {
    return this.#untilEach(`drop ${id} from '${service}'`, (client) => !lists(client, service, id));
  }

  async #resetRegistrations(): Promise<void> {
    const kept = this.#kept.registrations;
    const added = this.#hook.created<Registration>('deregister').filter((each) => !kept.includes(each));
    // It fails for a closed client, which has deregistered it.
    await Promise.allSettled(added.map((each) => each.deregister()));
    for (const { service, id } of added) {
      // A registration in another namespace, or on another server, can have the same id.
      const stays = kept.some((each) => each.service === service && each.id === id && each.revision > 0);
      if (!stays) await this.#awaitRemoval(service, id);
    }
  }

  /** Newest first, so that a waiter's key is deleted before its holder's. */
  async #keys(): Promise<Map<string, KeyValue>> {
    const { kvs } = await this.#direct.range({ prefix: '', sort: 'create_revision', descending: true });
    return new Map(kvs.map((kv) => [kv.key.toString('hex'), kv]));
  }

  async #resetKeys(): Promise<void> {
    const { Op } = sdk();
    const keys = await this.#keys();
    const undo = new Map<Buffer, object>();
    for (const [name, { key }] of keys) if (!this.#kept.keys.has(name)) undo.set(key, Op.delete(key));
    for (const [name, { key, value, lease, modRevision }] of this.#kept.keys) {
      // A leased key belongs to its holder, who may have released it.
      if (!lease && keys.get(name)?.modRevision !== modRevision) undo.set(key, Op.put(key, value));
    }
    // A live worker stays in its group. It would join again anyway, with handovers that outlast the reset.
    const workers = [...keys.values()].map(({ key }) => String(key)).filter((key) => PARTITION_WORKER.test(key));
    const own = workers.flatMap((key) =>
      ['$&', '$1/plans/$2', '$1/set'].map((to) => key.replace(PARTITION_WORKER, to)),
    );
    for (const key of undo.keys()) if (own.includes(String(key))) undo.delete(key);
    const configs = this.#hook.created<Config>('snapshot');
    const revisions = new Map<Config, number>();
    const undoneAt = new Map<string, number>();
    // A partition that starts again during the reset must not read the test's checkpoint.
    const rank = (key: Buffer) => (PARTITION_CHECKPOINT.test(String(key)) ? 0 : 1);
    for (const [key, op] of [...undo].sort(([a], [b]) => rank(a) - rank(b))) {
      // A partition's owner has its checkpoint in memory, so it must start again.
      const owners = rank(key) === 0 ? [Buffer.from(String(key).replace(PARTITION_CHECKPOINT, '$1/owners/'))] : [];
      // biome-ignore lint/suspicious/noThenProperty: the branch of a transaction
      const { revision } = await this.#direct.txn({ then: [op, ...owners.map((owner) => Op.delete(owner))] });
      for (const each of [key, ...owners]) undoneAt.set(each.toString('hex'), revision);
      for (const config of configs) if (String(key).startsWith(config.prefix)) revisions.set(config, revision);
    }
    for (const guard of this.#hook.created<Guard>('key')) {
      // A partition's next guard has the same key, and a later token.
      if (guard.token < (undoneAt.get(guard.key.toString('hex')) ?? 0)) await this.#awaitLoss(guard);
    }
    for (const [config, revision] of revisions) {
      await this.#until(`the configuration ${config.prefix} to be reset`, () => hasReached(config, revision));
    }
  }

  /** Resolves to whether the guard was still held. */
  async #take(guard: Guard): Promise<boolean> {
    let hasEmitted = false;
    const listener = () => {
      hasEmitted = true;
    };
    guard.on('lost', listener);
    const wasHeld = (await this.#direct.delete(guard.key)) > 0;
    // The event may follow the end of the wait.
    if (wasHeld && (await this.#awaitLoss(guard))) await this.#until("the event 'lost'", () => hasEmitted);
    guard.off('lost', listener);
    return wasHeld;
  }

  /** Resolves to `false` if the application releases the guard first. */
  #awaitLoss(guard: Guard): Promise<boolean> {
    return guard.waitLost({ signal: AbortSignal.timeout(this.timeoutMs) });
  }

  #rejectCut(): void {
    if (this.#relay.isCut) {
      throw new Error('no client can see this change during a cut; make it before cut() or after restore()');
    }
  }

  #untilEach(action: string, isDone: (client: Client) => boolean | Promise<boolean>): Promise<void> {
    const areDone = async () => (await Promise.all(this.#hook.clients().map(isDone))).every(Boolean);
    return this.#until(`each client to ${action}`, areDone);
  }

  async #until(event: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = now() + this.timeoutMs;
    while (!(await isDone())) {
      if (now() > deadline) throw new Error(`waited ${this.timeoutMs} ms for ${event}`);
      await sleep(5);
    }
  }
}

async function closeAll(resources: Stub['resources']): Promise<void> {
  await Promise.all(resources.map((each) => each.close()));
}

function lists(client: Client, service: string, id: string): boolean {
  return client.service(service).view?.instances.some((instance) => instance.id === id) ?? false;
}

function isCutOff(client: Client): boolean {
  return client.connectionState === 'disconnected' && !client.metrics().services_live;
}

async function reconnects(client: Client): Promise<boolean> {
  // A response ends the client's backoff.
  await client.connected();
  const counts = client.metrics();
  const lacksSession = counts.sessions_opened && counts.sessions_opened === counts.sessions_broken;
  return !(lacksSession || counts.services_stale || counts.services_unknown);
}

function isInterrupted({ freshness: { error } }: Config): boolean {
  return error?.code === 'unavailable' || error?.code === 'timeout';
}

function hasReached(config: Config, revision: number): boolean {
  return config.freshness.error?.code === 'closed' || (config.rejection ?? config.snapshot()).revision >= revision;
}
