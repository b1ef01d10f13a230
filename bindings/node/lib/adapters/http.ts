/** What HTTP means to the balancer: for the adapters of HTTP libraries, without any of them. */

import type { Client } from '../client.js';
import { native } from '../native.js';
import { known } from '../options.js';
import type { Pick } from '../pick.js';
import { Attempts, checkRetries, REFUSED_HEADER } from './attempts.js';
import type { AdapterOptions, Attempt, OutgoingRequest } from './attempts.js';

/** Query parameters that OpenTelemetry's conventions keep out of spans. */
const SIGNATURES = /([?&](?:AWSAccessKeyId|Signature|sig|X-Goog-Signature|X-Amz-(?:Signature|Credential|Security-Token))=)[^&]*/g;
const KNOWN_METHODS = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE', 'POST', 'PATCH', 'CONNECT', 'QUERY']);

/** How requests find their service and are repeated. */
export interface HttpOptions extends AdapterOptions {
  /** Which hosts are services. By default those without a dot that are neither `localhost` nor an IP
   * address. */
  isService?: ((host: string) => boolean) | undefined;
}

/** The names of {@link HttpOptions}. */
export const HTTP_OPTIONS = ['retries', 'labels', 'isService'] as const;

/** What an answer, or the lack of one, says of the instance. */
export type Verdict = native.Verdict;

/** As the core judges for all languages. */
export function verdict(status: number, header: (name: string) => string | null | undefined): Verdict {
  const isMarked = (header(REFUSED_HEADER) ?? null) !== null;
  return { ...native.httpOutcome(status, header('retry-after') ?? undefined), status, isMarked };
}

function isService(host: string): boolean {
  return host !== '' && host !== 'localhost' && !host.includes('.') && !host.startsWith('[');
}

/** The rules of one adapter. */
export class Rules {
  readonly #client: Client;
  readonly #options: AdapterOptions;
  readonly #isService: (host: string) => boolean;

  constructor(client: Client, options: HttpOptions | undefined) {
    const { isService: chosen = isService, ...shared } = known(options, HTTP_OPTIONS);
    checkRetries(shared.retries);
    this.#client = client;
    this.#options = shared;
    this.#isService = chosen;
  }

  /** Whether a URL names a service, rather than saying where to go. */
  namesService(url: URL): boolean {
    const http = url.protocol === 'http:' || url.protocol === 'https:';
    return http && url.port === '' && this.#isService(url.hostname);
  }

  /** The attempts of one request to `origin`. `repeatable`: its body can be sent again. */
  attempts(origin: URL, request: OutgoingRequest, repeatable: boolean): HttpAttempts {
    return new HttpAttempts(this.#client, origin, request, this.#options, repeatable);
  }
}

/** The attempts of an HTTP request, whose host names the service. */
export class HttpAttempts extends Attempts {
  readonly #origin: URL;
  /** The name of the service, which may differ from the host in letter case. */
  #service: string | null = null;

  constructor(client: Client, origin: URL, request: OutgoingRequest, options: AdapterOptions, repeatable: boolean) {
    super(client, request, options, { idempotent: native.isIdempotent(request.method), repeatable, inherits: true });
    this.#origin = origin;
  }

  /** The first instance; `null` until the service is known: `find` it, and ask again. Throws
   * `NoEndpointsError`, or `InvalidArgumentError` for an ambiguous host. */
  first(): Pick | null {
    this.#service ??= this.client.service(this.#origin.hostname).matchHost();
    return this.#service === null ? null : this.pick(this.#service);
  }

  /** Waits until the service is known. Rejects with the signal's reason, as HTTP libraries do. */
  async find(signal: AbortSignal | undefined): Promise<void> {
    try {
      this.#service = await this.client.service(this.#origin.hostname).findHost(signal);
    } catch (error) {
      throw signal?.aborted ? signal.reason : error;
    }
  }

  /** Begins an attempt, with a span by OpenTelemetry's HTTP conventions. */
  send(pick: Pick): Attempt {
    const { method, path } = this.request;
    const standard = KNOWN_METHODS.has(method);
    return this.begin(pick, standard ? method : 'HTTP', {
      'http.request.method': standard ? method : '_OTHER',
      'http.request.method_original': standard ? undefined : method,
      'http.request.resend_count': this.retried || undefined,
      'url.full': this.#origin.origin + path.replace(SIGNATURES, '$1REDACTED'),
      'server.port': this.#origin.protocol === 'https:' ? 443 : 80,
    });
  }
}

/** Ends an attempt that has a response. */
export function endWithStatus(attempt: Attempt, status: number, judged: Verdict): void {
  attempt.end(judged, status >= 400 ? String(status) : undefined, { 'http.response.status_code': status });
}

/** Ends an attempt that failed. `status` is that of a response whose body broke off. */
export function endWithError(attempt: Attempt, outcome: Verdict['outcome'], error: unknown, status?: number): void {
  attempt.end({ outcome }, errorType(error), { 'http.response.status_code': status });
}

/** The code of the error or of its cause, where `fetch` puts it, or else the error's name. */
function errorType(error: unknown): string {
  if (!(error instanceof Error)) return '_OTHER';
  const codes = [error.cause, error].map((one) => (one as NodeJS.ErrnoException | undefined)?.code);
  return codes.find((code) => typeof code === 'string') ?? error.name;
}
