/** Request bodies: which can be sent again, and their bytes. No `instanceof`, which fails across vm contexts. */

import { isErrored } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { types } from 'node:util';
import { causes } from '../errors.js';

/** The most that is read of a body which may not be in memory after all, such as the `Blob` of a file. */
const MAX_READ_BYTES = 16 << 20;

/** Node.js 24 yields to the event loop between the parts of a `Blob` in memory. */
const TURNS_PER_CHUNK = 4;

/** The name of a web class, whichever library implements it. */
export function tagOf(value: unknown): unknown {
  return (value as { [Symbol.toStringTag]?: unknown } | undefined)?.[Symbol.toStringTag];
}

/** Whether a body can be read only once. */
export function isStream(body: unknown): boolean {
  const { pipe, next, [Symbol.asyncIterator]: iterate } = Object(body);
  return [pipe, next, iterate].some((method) => typeof method === 'function');
}

/** The generators of `followed` that have thrown. */
const broken = new WeakSet<object>();

/** An equal body for `hasBroken`. Unlike a stream, a generator does not remember its error. */
export function followed<T>(body: T): T {
  if (tagOf(body) !== 'AsyncGenerator') return body;
  async function* parts(): AsyncGenerator {
    try {
      yield* body as AsyncGenerator;
    } catch (error) {
      broken.add(copy);
      throw error;
    }
  }
  const copy = parts();
  return copy as T;
}

/** Whether the request's own body has caused `error`, as when a user leaves during a forwarded upload. */
export function hasBroken(body: unknown, error: unknown): boolean {
  if (broken.has(body as object)) return true;
  if (tagOf(body) === 'ReadableStream') return isErrored(body as never);
  const { errored } = Object(body);
  if (!causes(error).includes(errored)) return false;
  // undici also destroys a body with the error of its connection. Unlike that, a file's error has a path.
  return errored.syscall ? 'path' in errored : !/^(UND_ERR|HPE|ERR_(SSL|TLS|HTTP2))_/.test(errored.code);
}

/** A view of a body that consists of bytes. */
export function viewOf(body: unknown): Buffer | undefined {
  if (ArrayBuffer.isView(body)) return Buffer.from(body.buffer, body.byteOffset, body.byteLength);
  return types.isAnyArrayBuffer(body) ? Buffer.from(body) : undefined;
}

/** The content of a string, of bytes or of a `Blob`. */
export async function bytesOf(body: unknown): Promise<Buffer | undefined> {
  if (typeof body === 'string') return Buffer.from(body);
  if (tagOf(body) !== 'Blob' && tagOf(body) !== 'File') return viewOf(body);
  const blob = body as Blob;
  return blob.size > MAX_READ_BYTES ? undefined : viewOf(await blob.arrayBuffer());
}

/**
 * `fetch` hands every body to its dispatcher as a generator. Returns its bytes if it yields all `length` of them
 * without waiting for I/O, and otherwise an equal generator.
 */
export async function unwrap(body: AsyncGenerator<Uint8Array>, length: number): Promise<Buffer | typeof body> {
  if (!(length <= MAX_READ_BYTES)) return body;
  const chunks: Uint8Array[] = [];
  let next = body.next();
  for (let size = 0; size <= length; next = body.next()) {
    const step = await withoutWaiting(next);
    if (step?.done && size === length) return Buffer.concat(chunks);
    if (step === undefined || step.done || !types.isUint8Array(step.value)) break;
    chunks.push(step.value);
    size += step.value.byteLength;
  }
  return (async function* () {
    try {
      yield* chunks.splice(0);
      const step = await next;
      if (!step.done) yield step.value;
      yield* body;
    } finally {
      await body.return(undefined);
    }
  })();
}

async function withoutWaiting<T>(promise: Promise<T>): Promise<T | undefined> {
  let result: T | undefined;
  for (let turn = 0; turn < TURNS_PER_CHUNK && result === undefined; turn++) {
    result = await Promise.race([promise, setImmediate(undefined)]);
  }
  return result;
}
