// A real server for a test file, and programs that use it.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { after } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

const ROOT = join(import.meta.dirname, '../../..');
export const BINARY = process.env.QUORATE_BINARY ?? join(ROOT, 'target/debug/quorate');
// The runner kills a test file that exceeds its time limit, and no hook runs. On Linux the kernel then kills the server.
const DIES_WITH_PARENT = existsSync('/usr/bin/setpriv') ? ['/usr/bin/setpriv', '--pdeathsig', 'KILL', '--'] : [];

/** Milliseconds any one step may take: long, as the machine may be busy. */
export const SOON = 30_000;

/** A server process that can be killed and started again at the same address. */
export class Server {
  directory = mkdtempSync(join(tmpdir(), 'quorate-node-'));
  address = '127.0.0.1:0';
  process;

  async start(...flags) {
    const ready = join(this.directory, 'ready.json');
    rmSync(ready, { force: true });
    const log = openSync(join(this.directory, 'server.log'), 'a');
    const [program, ...args] = [
      ...DIES_WITH_PARENT,
      ...[BINARY, 'serve', '--data-dir', join(this.directory, 'data'), '--ready-file', ready],
      ...['--listen-client', this.address, '--listen-peer', '127.0.0.1:0', ...flags],
    ];
    // Without the variable, each start writes 64 MiB of zeros.
    const env = { ...process.env, QUORATE_TEST_LOG_SEGMENT_BYTES: '1048576' };
    this.process = spawn(program, args, { env, stdio: ['ignore', 'ignore', log] });
    await until(() => {
      if (this.process.exitCode !== null || this.process.signalCode !== null) {
        throw new Error(`the server ended: ${readFileSync(join(this.directory, 'server.log'), 'utf8')}`);
      }
      if (!existsSync(ready)) return false;
      [this.address] = JSON.parse(readFileSync(ready, 'utf8')).client;
      return isSettled(this.address);
    });
    return this;
  }

  async kill() {
    if (this.process?.exitCode === null && this.process.signalCode === null) {
      const ended = once(this.process, 'exit');
      this.process.kill('SIGKILL');
      await ended;
    }
  }

  async end() {
    await this.kill();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Whether a server has its first slot table and its highest cluster version, which follow its first election. */
async function isSettled(address) {
  const metrics = await new Promise((resolve, reject) => {
    // Not `fetch`, whose global dispatcher and idle connections are the adapter tests' concern.
    get(`http://${address}/metrics`, { agent: false }, (response) => resolve(text(response))).on('error', reject);
  });
  const number = (pattern) => Number(pattern.exec(metrics)?.[1]);
  const supported = number(/max_cluster_version="(\d+)"/);
  return number(/^quorate_registry_table_epoch (\d+)$/m) > 0 && number(/^quorate_cluster_version (\d+)$/m) >= supported;
}

/** Polls a state that has no event. */
export async function until(condition) {
  const deadline = performance.now() + SOON;
  for (let pause = 5; !(await condition()); pause = Math.min(2 * pause, 50)) {
    if (performance.now() > deadline) throw new Error(`never true: ${condition}`);
    await sleep(pause);
  }
}

/** The server of a test file, ended with it. */
export async function server() {
  const server = new Server();
  after(() => server.end());
  return server.start();
}

let names = 0;

/** A name no other test uses. */
export function name() {
  names += 1;
  return `test-${process.pid}-${names}`;
}

/** What a promise gives, if that is soon. */
export async function within(promise, what = 'it happens', milliseconds = SOON) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what}: not within ${milliseconds} ms`)), milliseconds);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** A Node program, run as a process of its own; it says lines. */
export class Program {
  #lines;
  errors = '';

  constructor(code, ...args) {
    this.process = spawn(process.execPath, ['--input-type=module', '--eval', code, ...args], {
      cwd: import.meta.dirname,
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    this.#lines = createInterface({ input: this.process.stdout })[Symbol.asyncIterator]();
    this.process.stderr.on('data', (data) => (this.errors += data));
    this.ended = once(this.process, 'exit').then(([code, signal]) => signal ?? code);
    after(() => this.process.kill('SIGKILL'));
  }

  /** The next line it says. */
  async line() {
    const { done, value } = await within(this.#lines.next(), 'the program says something');
    if (done) throw new Error(`the program ended: ${this.errors}`);
    return value;
  }

  /** How it ended: its exit code, or the name of the signal. */
  async end(milliseconds = SOON) {
    return within(this.ended, 'the program ends', milliseconds);
  }
}
