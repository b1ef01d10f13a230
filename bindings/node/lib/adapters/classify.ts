/** The outcome of an HTTP response: by the program's `classify`, by JSON-RPC's errors, or by its status. */

import * as zlib from 'node:zlib';
import { InvalidArgumentError } from '../errors.js';
import { native } from '../native.js';
import { callable } from '../options.js';
import { REFUSED_HEADER } from './attempts.js';
import { headerIn } from './headers.js';
import { memoized } from './memo.js';

/** A response, as a `classify` function sees it. */
export interface InspectedResponse {
  readonly status: number;
  /** By their names in lower case. Repeated values are joined with commas. */
  readonly headers: Readonly<Record<string, string>>;
  /** The decompressed body; `undefined` if it is larger than 64 KiB or an event stream. */
  readonly body: Buffer | undefined;
}

/** With either option, a call returns once its response's body, or 64 KiB of it, has arrived. */
export interface ClassifyOptions {
  /** Requests are JSON-RPC: their method is the label `rpc.method`, and a server's error in a response is a failure. */
  jsonRpc?: boolean | undefined;
  /** Returns the outcome of a response, or `undefined` for the default. If it throws, so does the call. */
  classify?: ((response: InspectedResponse) => native.Outcome | null | undefined) | undefined;
}

/** The head of any library's response. Only `classify` needs all its headers. */
export interface Head {
  status: number;
  header(name: string): string | undefined;
  names(): Iterable<string>;
}

/** The head of a response whose headers are an object. */
export function headOf(status: number, headers: Record<string, unknown>): Head {
  return { status, header: (name) => headerIn(Object.entries(headers), name, ', '), names: () => Object.keys(headers) };
}

function allHeaders(head: Head): InspectedResponse['headers'] {
  const headers = Object.create(null);
  for (const name of head.names()) headers[name.toLowerCase()] = head.header(name.toLowerCase());
  return headers;
}

const DECODERS = new Map<string, typeof zlib.unzipSync | undefined>([
  ['gzip', zlib.unzipSync],
  ['x-gzip', zlib.unzipSync],
  ['deflate', zlib.unzipSync],
  ['br', zlib.brotliDecompressSync],
  // From Node.js 22.15.
  ['zstd', Reflect.get(zlib, 'zstdDecompressSync')],
]);

/** A decompressed copy of a body; `undefined` if it is too large to inspect, or cannot be decompressed. */
export function decode({ header }: Head, body: Buffer): Buffer | undefined {
  if (body.length > native.MAX_INSPECTED_BYTES) return undefined;
  const coding = header('content-encoding')?.toLowerCase() || 'identity';
  if (coding === 'identity' || body.length === 0) return Buffer.from(body);
  try {
    return DECODERS.get(coding)?.(body, { maxOutputLength: native.MAX_INSPECTED_BYTES });
  } catch {
    return undefined;
  }
}

const { outcomes } = native.pickNames();
const verdictOfStatus = memoized((status: number) => verdictOf(status, undefined, false));

function verdictOf(status: number, retryAfter: string | undefined, isMarked: boolean): native.Verdict {
  const { outcome, retryAfterMs } = native.httpOutcome(status, retryAfter);
  return { outcome, retryAfterMs, status, isMarked };
}

/** Classifies the responses of one adapter. */
export class Classifier {
  readonly jsonRpc: boolean;
  readonly #classify: ClassifyOptions['classify'];

  constructor({ jsonRpc = false, classify }: ClassifyOptions) {
    if (typeof jsonRpc !== 'boolean') {
      throw new InvalidArgumentError(`jsonRpc must be true or false, got ${typeof jsonRpc}`);
    }
    if (classify !== undefined) callable('option classify', classify);
    this.jsonRpc = jsonRpc;
    this.#classify = classify;
  }

  /** Whether an outcome can depend on a body. */
  get inspects(): boolean {
    return this.jsonRpc || this.#classify !== undefined;
  }

  /** Whether the verdict has to wait for the body of this response. */
  needsBody({ header }: Head): boolean {
    if (!this.inspects || /^text\/event-stream/i.test(header('content-type') ?? '')) return false;
    return !(Number(header('content-length')) > native.MAX_INSPECTED_BYTES);
  }

  /** Throws if `classify` throws, or returns no outcome. */
  verdict(head: Head, body: Buffer | undefined): native.Verdict {
    const { status } = head;
    // Both headers only qualify an error.
    const isMarked = status >= 400 && head.header(REFUSED_HEADER) !== undefined;
    const verdict = status < 400 ? verdictOfStatus(status) : verdictOf(status, head.header('retry-after'), isMarked);
    const outcome = this.#classify?.({ status, headers: allHeaders(head), body }) ?? undefined;
    if (outcome === undefined) {
      const failed = this.jsonRpc && verdict.outcome === 'ok' && body !== undefined && native.jsonRpcFailed(body);
      return failed ? { ...verdict, outcome: 'fail' } : verdict;
    }
    // `connect_fail` means that nothing was sent, and would let any POST run twice.
    const allowed = outcomes.filter((one) => one !== 'connect_fail');
    if (!allowed.some((one) => one === outcome)) {
      throw new InvalidArgumentError(`classify returned ${String(outcome)}: return ${allowed.join(', ')} or undefined`);
    }
    return outcome === verdict.outcome ? verdict : { outcome, status, isMarked };
  }
}
