/** Follows a request to its end, and reports it as served. */

import { performance } from 'node:perf_hooks';
import type { native } from '../native.js';

type Report = ReturnType<native.Core['servedFunction']>;

// The bits of the report's argument `ending`.
const HAS_RETRY_AFTER = 1;
const IS_MARKED = 2;
const HAS_FAILED = 4;

export class Served {
  #report: Report | undefined;
  readonly #started = performance.now();
  #latencyMs: number | undefined;
  #status = -1;
  #ending = 0;

  constructor(report: Report) {
    this.#report = report;
  }

  /** Notes an HTTP status or a gRPC code. The first one ends the latency. */
  respond(status: number, hasRetryAfter: boolean, isMarked: boolean): this {
    this.#latencyMs ??= performance.now() - this.#started;
    this.#status = Number(status);
    this.#ending = (hasRetryAfter ? HAS_RETRY_AFTER : 0) | (isMarked ? IS_MARKED : 0);
    return this;
  }

  /** Only the first call counts. */
  end(hasFailed = false): void {
    const report = this.#report;
    this.#report = undefined;
    const latencyMs = this.#latencyMs ?? performance.now() - this.#started;
    report?.(this.#status, this.#ending | (hasFailed ? HAS_FAILED : 0), latencyMs);
  }
}
