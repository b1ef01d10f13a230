// Redirects the SDK's new clients, and records what the application creates.
import { type Client, sdk } from './sdk.js';
import { endpoints } from './server.js';

/** The variables that describe a real cluster. */
const REAL = /^QUORATE_(TLS_|BACKUP_|CREDENTIALS|USER|PASSWORD|TOKEN)/;
/** An empty option also overrides its variable. */
const NO_REAL_CLUSTER = {
  cacheDir: 'off',
  staticInstances: undefined,
  backupEndpoints: [],
  backupCredentials: '',
  credentials: '',
  tlsCa: '',
  tlsCert: '',
  tlsKey: '',
  tlsServerName: '',
  user: '',
  password: '',
  passwordFile: '',
  token: '',
};

function defaultNamespace(): string {
  return process.env.QUORATE_NAMESPACE?.replace(/^[\s"']+|[\s"']+$/g, '') || 'default';
}

export function rejectOpenClients(): void {
  const { openCount } = sdk().Client;
  if (openCount === undefined) throw new Error('this quorate has no sandbox; install the version of quorate-server');
  if (openCount > 0) {
    throw new Error(
      'a Quorate client is already open, and may use a real cluster; ' +
        'load the application after startSandbox(), with await import() or require()',
    );
  }
}

export class Hook {
  readonly namespaces = new Set([defaultNamespace()]);
  readonly #created = new Set<WeakRef<object>>();
  readonly #server: string;
  readonly #relay: string;

  /** Installs itself for good: a client that is made after the tests must not reach a real cluster either. */
  constructor(server: string, relay: string) {
    this.#server = server;
    this.#relay = relay;
    // For child processes. They bypass the relay, which `execSync` stalls. With the scheme, the address is none of
    // `endpoints`, so a client of this thread that names it is redirected.
    for (const name of Object.keys(process.env)) if (REAL.test(name)) delete process.env[name];
    process.env.QUORATE_ENDPOINTS = `http://${server}`;
    process.env.QUORATE_CACHE_DIR = 'off';
    Reflect.set(globalThis, Symbol.for('quorate.testing'), this);
  }

  redirect(servers: string[], given: string | undefined): object | undefined {
    if (servers.length > 0 && servers.every((server) => endpoints.has(server))) return undefined;
    const namespace = given ?? (servers.length > 0 ? 'default' : defaultNamespace());
    this.namespaces.add(namespace);
    return { ...NO_REAL_CLUSTER, endpoints: [this.#relay], namespace };
  }

  track(created: object): void {
    this.#created.add(new WeakRef(created));
  }

  /** The objects that have this member. Their classes differ if a test runner has loaded the SDK again. */
  created<T>(member: keyof T): T[] {
    const found: T[] = [];
    for (const ref of this.#created) {
      const each = ref.deref();
      if (!each) this.#created.delete(ref);
      else if (member in each) found.push(each as T);
    }
    return found;
  }

  clients(): Client[] {
    return this.created<Client>('connectionState').filter((client) => client.connectionState !== 'closed');
  }

  /** A client for the sandbox itself, which no cut affects. */
  directClient(namespace = 'default'): Client {
    return new (sdk().Client)(this.#server, { ...NO_REAL_CLUSTER, namespace });
  }
}
