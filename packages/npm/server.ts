/// <reference lib="esnext.disposable" preserve="true" />
/// <reference types="node" preserve="true" />
// A throwaway Quorate server for tests.
import { spawn } from 'node:child_process';
import { closeSync, fstatSync, mkdtempSync, openSync, readFileSync, readSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** The `quorate` command of this package. */
export const binaryPath: string = join(__dirname, 'launcher.sh');

/** The addresses of all throwaway servers, whose clients a sandbox leaves alone. */
export const endpoints = new Set<string>();

export interface ServerOptions {
  /** Added to `quorate serve`, such as `['--quota', '1MiB']`. */
  flags?: readonly string[] | undefined;
  /** How long the server may take to become ready. The default is 30 seconds. */
  timeoutMs?: number | undefined;
  /** Cancels the start. It has no effect on a server that is ready. */
  signal?: AbortSignal | undefined;
}

export interface Server extends AsyncDisposable {
  /** The client address, as `HOST:PORT`. */
  readonly endpoint: string;
  /** The server's process ID, for tests that pause or kill it. */
  readonly pid: number;
  /** The last 64 KiB of the server's log. It stays available after `stop()`. */
  log(): string;
  /** Kills the server and removes its data. Does nothing the second time. */
  stop(): Promise<void>;
}

/** The server did not become ready. The message ends with its log. */
export class ServerStartError extends Error {
  override name = 'ServerStartError';
}

/**
 * Starts a single-member server on free loopback ports, with an empty temporary data directory, and resolves when it
 * is ready. The server does not keep this process alive, and ends with it, even after SIGKILL.
 *
 * `QUORATE_*` variables are ignored, so that a test cannot join a real cluster.
 */
export async function startServer(options: ServerOptions = {}): Promise<Server> {
  const { flags, timeoutMs, signal } = checked(options);
  signal?.throwIfAborted();
  const { readyFile, outcome, log, stop } = supervise(flags);
  try {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const ready = readReadyFile(readyFile);
      if (ready) {
        endpoints.add(ready.client[0]);
        return { endpoint: ready.client[0], pid: ready.pid, log, stop, [Symbol.asyncDispose]: stop };
      }
      if (outcome()) throw new ServerStartError(`quorate serve ${outcome()}:\n${log()}`);
      if (performance.now() > deadline) {
        throw new ServerStartError(`quorate serve was not ready within the timeout of ${timeoutMs} ms:\n${log()}`);
      }
      await sleep(5, undefined, { signal });
    }
  } catch (error) {
    await stop();
    throw error;
  }
}

export function checked({ flags = [], timeoutMs = 30_000, signal, ...unknown }: ServerOptions) {
  const [name] = Object.keys(unknown);
  if (name !== undefined) throw new TypeError(`unknown option '${name}': pass { flags, timeoutMs, signal }`);
  if (!Array.isArray(flags) || !flags.every((flag) => typeof flag === 'string')) {
    throw new TypeError("flags must be an array of strings, such as ['--quota', '1MiB']");
  }
  if (typeof timeoutMs !== 'number' || !(timeoutMs > 0)) throw new RangeError('timeoutMs must be a positive number');
  return { flags, timeoutMs, signal };
}

/** Runs the server under supervise.sh, which cleans up when its standard input ends. */
function supervise(flags: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-'));
  const readyFile = join(directory, 'ready.json');
  // The descriptor outlasts the directory, which goes as soon as the server exits.
  const logFile = openSync(join(directory, 'server.log'), 'a+');
  const inherited = Object.entries(process.env).filter(([name]) => !/^(QUORATE|NOTIFY)_/.test(name));
  const command = [binaryPath, 'serve', '--ready-file', readyFile, ...flags];
  const supervisor = spawn('/bin/sh', [join(__dirname, 'supervise.sh'), directory, ...command], {
    // Variables, so that a flag overrides them.
    env: {
      ...Object.fromEntries(inherited),
      QUORATE_DATA_DIR: join(directory, 'data'),
      QUORATE_LISTEN_CLIENT: '127.0.0.1:0',
      QUORATE_LISTEN_PEER: '127.0.0.1:0',
    },
    stdio: ['pipe', logFile, logFile],
    // Out of reach of a signal to the tests' process group, which would leave the directory behind.
    detached: true,
  });
  supervisor.unref();

  let ended: { outcome: string; log: string } | undefined;
  const exited = new Promise<string>((resolve) => {
    supervisor.once('error', (error) => resolve(`did not start (${error.message})`));
    supervisor.once('exit', (status, signal) => resolve(`exited with status ${status ?? signal}`));
  }).then((outcome) => {
    ended = { outcome, log: tail(logFile) };
    closeSync(logFile);
  });
  return {
    readyFile,
    outcome: () => ended?.outcome,
    log: () => ended?.log ?? tail(logFile),
    stop: () => {
      supervisor.ref();
      supervisor.stdin?.destroy();
      return exited;
    },
  };
}

function readReadyFile(path: string): { client: [string]; pid: number } | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return undefined;
  }
}

function tail(file: number): string {
  const buffer = Buffer.alloc(65_536);
  const start = Math.max(0, fstatSync(file).size - buffer.length);
  return buffer.toString('utf8', 0, readSync(file, buffer, 0, buffer.length, start));
}
