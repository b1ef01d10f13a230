// The parts of the SDK that a sandbox uses. This package does not depend on it, so it is loaded on use.

export interface KeyValue {
  key: Buffer;
  value: Buffer;
  modRevision: number;
  lease: bigint;
}

interface Fired {
  scheduledMs: number;
  outcome?: string;
  error?: string;
}

export interface Client {
  core: {
    fireSchedule(name: string, scheduledMs: number | undefined, timeoutMs: number): Promise<Fired>;
    takePartition(group: string, partition: string, timeoutMs: number): Promise<Buffer | null>;
    givePartition(group: string, partition: string, checkpoint: unknown, timeoutMs: number): Promise<void>;
  };
  connectionState: string;
  connected(): Promise<void>;
  close(): Promise<void>;
  metrics(): Record<string, number>;
  service(name: string): { view: { instances: { id: string }[] } | null };
  register(service: string, address: string, options: object): Promise<Registration>;
  queue(name: string): {
    items(options: object): Promise<{ id: string; lastError: string | null }[]>;
    retry(id: string): Promise<boolean>;
    status(): Promise<{ ready: number; claimed: number; delayed: number }>;
  };
  range(options: object): Promise<{ kvs: KeyValue[] }>;
  delete(key: Buffer): Promise<number>;
  txn(txn: object): Promise<{ revision: number }>;
  watch(key: string): { close(): void };
}

export interface Registration {
  service: string;
  id: string;
  /** 0 once it is deregistered. */
  revision: number;
  deregister(): Promise<void>;
}

export interface WebServer {
  registered: Promise<unknown>;
}

export interface Guard extends NodeJS.EventEmitter {
  name?: string;
  key: Buffer;
  token: number;
  isLost: boolean;
  waitLost(options: { signal: AbortSignal }): Promise<boolean>;
}

export interface Config {
  prefix: string;
  freshness: { error?: { code: string } | null };
  rejection: { revision: number } | null;
  snapshot(): { revision: number };
}

interface Sdk {
  Client: { new (server: string, options: object): Client; openCount?: number };
  Op: { put(key: Buffer, value: Buffer): object; delete(key: Buffer): object };
}

export function sdk(): Sdk {
  return require('quorate');
}
