/** Admission of incoming calls by the caller lists and limits of a service's policy. */

import { type CallOptions, describe } from './call.js';
import { fromNative, UnavailableError } from './errors.js';
import { call, native, run, type Waiting } from './native.js';
import { known } from './options.js';

/** An incoming call. */
export interface AdmitOptions extends CallOptions, Waiting {
  /** The calling service, `namespace/name`. Without it, the caller is unnamed. */
  caller?: string | null | undefined;
  /** Whether `caller` comes from a verified client certificate, and not from a header; `false` by default. */
  verified?: boolean | undefined;
}

/** An admitted call. It counts against concurrency limits until it is released. */
export class Admission implements Disposable {
  readonly #native: native.Admission;

  /** @internal */
  constructor(admission: native.Admission) {
    this.#native = admission;
  }

  /** Whether caller lists in audit mode would have denied the call. */
  get audited(): boolean {
    return this.#native.audited;
  }

  /** Ends the call; does nothing the second time. */
  release(): void {
    this.#native.release();
  }

  [Symbol.dispose](): void {
    this.release();
  }
}

/** Implements `Client.admit`. */
export async function admit(core: native.Core, service: string, options: AdmitOptions | undefined): Promise<Admission> {
  const given = known(options, ['caller', 'verified', 'method', 'path', 'labels', 'headers', 'signal']);
  const described = describe(given) ?? {};
  const decide = (): native.Admission | native.Refusal | null => call(() => core.tryAdmit(service, described));
  let decision = given.signal?.aborted ? null : decide();
  if (decision === null) {
    await run((cancel) => core.policyKnown(service, cancel), given.signal);
    decision = decide();
  }
  if (decision === null) throw new UnavailableError(`the policy of service ${service} is not known yet`);
  if (decision instanceof native.Admission) return new Admission(decision);
  const { code, message, ...details } = decision;
  throw Object.assign(fromNative(Object.assign(new Error(message), { code })) as Error, details);
}
