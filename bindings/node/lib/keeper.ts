/** The handles that a client holds, and their owners. */

import { testing } from './testing.js';

type Method = (...parameters: never[]) => unknown;

/** A handle that a keeper keeps. */
interface Handle {
  releaseAtClose(): void;
}

/**
 * Identifies the function that has called `method`. JavaScript has no identity for a task, so a guard's owner is the
 * function that acquired it: a signal listener or a timer that closes the client is another one.
 */
function callerOf(method: Method): string | undefined {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const trace: { stack?: unknown } = {};
  // Under `--frozen-intrinsics` these fail without throwing, and the caller is unknown.
  Reflect.set(Error, 'stackTraceLimit', 1);
  Reflect.set(Error, 'prepareStackTrace', (_: Error, sites: NodeJS.CallSite[]) => sites);
  Error.captureStackTrace(trace, method);
  const site: NodeJS.CallSite | undefined = Array.isArray(trace.stack) ? trace.stack[0] : undefined;
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  if (!site?.getEnclosingLineNumber?.()) return undefined;
  return [
    site.getFileName(),
    site.getEnclosingLineNumber(),
    site.getEnclosingColumnNumber(),
    site.getFunctionName(),
  ].join();
}

/** Keeps a client's handles although the program has no variable for them. */
export class Keeper {
  readonly #handles: Map<Handle, string | undefined>;
  readonly #owner: string | undefined;

  constructor(handles = new Map<Handle, string | undefined>(), owner?: string) {
    this.#handles = handles;
    this.#owner = owner;
  }

  /** The same keeper, for a guard that the caller of `method` owns. Call it before the first `await`. */
  forCallerOf(method: Method): Keeper {
    return new Keeper(this.#handles, callerOf(method));
  }

  keep(handle: Handle): void {
    this.#handles.set(handle, this.#owner);
    testing()?.track(handle);
  }

  release(handle: Handle): void {
    this.#handles.delete(handle);
  }

  /** The caller of `method` is about to close the client, which then releases that caller's guards. */
  closeFor(method: Method): void {
    const closer = callerOf(method);
    for (const [handle, owner] of this.#handles) {
      if (owner !== undefined && owner === closer) handle.releaseAtClose();
    }
  }

  clear(): void {
    this.#handles.clear();
  }
}
