/** The handles that a client holds, and their owners. */

import { testing } from './testing.js';

type Method = (...parameters: never[]) => unknown;

/** A handle that a keeper keeps. */
interface Handle {
  releaseAtClose(): void;
}

/** A function of the program that has acquired bare guards. */
interface Owner {
  /** The positions of its acquisitions; `undefined` once one has run twice, since two calls may be in progress. */
  positions: Set<string> | undefined;
}

/**
 * Identifies the function that has called `method`, and the position of the call. JavaScript has no identity for a
 * task, so a guard's owner is the function that acquired it: a signal listener or a timer is another one.
 */
function callerOf(method: Method): { name: string; position: string } | undefined {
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
  const name = [
    site.getFileName(),
    site.getEnclosingLineNumber(),
    site.getEnclosingColumnNumber(),
    site.getFunctionName(),
  ];
  return { name: name.join(), position: `${site.getLineNumber()}:${site.getColumnNumber()}` };
}

/** Keeps a client's handles although the program has no variable for them. */
export class Keeper {
  constructor(
    private readonly handles = new Map<Handle, Owner | undefined>(),
    private readonly owners = new Map<string, Owner>(),
    private readonly owner?: Owner,
  ) {}

  /** The same keeper, for a guard that the caller of `method` owns. Call it before the first `await`. */
  forCallerOf(method: Method): Keeper {
    const caller = callerOf(method);
    if (!caller) return this;
    const owner = this.owners.get(caller.name) ?? { positions: new Set() };
    this.owners.set(caller.name, owner);
    owner.positions = owner.positions?.has(caller.position) ? undefined : owner.positions?.add(caller.position);
    return new Keeper(this.handles, this.owners, owner);
  }

  keep(handle: Handle): void {
    this.handles.set(handle, this.owner);
    testing()?.track(handle);
  }

  release(handle: Handle): void {
    this.handles.delete(handle);
  }

  /** The caller of `method` is about to close the client, which then releases that caller's guards. */
  closeFor(method: Method): void {
    const closer = this.owners.get(callerOf(method)?.name ?? '');
    for (const [handle, owner] of this.handles) {
      if (closer?.positions && owner === closer) handle.releaseAtClose();
    }
  }
}
