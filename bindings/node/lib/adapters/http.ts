/** What HTTP means to the balancer: for the adapters of HTTP libraries, without any of them. */

import type { Client } from '../client.js';
import { native } from '../native.js';
import { known } from '../options.js';
import { outcomeOf } from '../pick.js';
import type { Pick } from '../pick.js';
import { Attempts, checkRetries, hostAndPort } from './attempts.js';
import type { AdapterOptions, Attempt, OutgoingRequest } from './attempts.js';
import { bytesOf } from './body.js';
import { Classifier } from './classify.js';
import type { ClassifyOptions, Head } from './classify.js';
import { memoized } from './memo.js';

/** Query parameters that OpenTelemetry's conventions keep out of spans. */
const SIGNATURES = /([?&](?:AWSAccessKeyId|Signature|sig|X-Goog-Signature|X-Amz-(?:Signature|Credential|Security-Token))=)[^&]*/g;
const KNOWN_METHODS = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE', 'POST', 'PATCH', 'CONNECT', 'QUERY']);
/** The errors of undici, and so of `fetch`, for a malformed request, a closed dispatcher or the caller's size limit. */
const MISTAKES = /^UND_ERR_(INVALID_ARG|NOT_SUPPORTED|REQ_CONTENT_LENGTH_MISMATCH|CLOSED|DESTROYED|RES_EXCEEDED_MAX_SIZE)$/;

const isIdempotent = memoized(native.isIdempotent);

/** How requests find their service and are repeated. */
export interface HttpOptions extends AdapterOptions, ClassifyOptions {
  /** Which hosts are services. By default those without a dot that are neither `localhost` nor an IP
   * address. */
  isService?: ((host: string) => boolean) | undefined;
  /** Also send a late read to another instance, unless the policy sets `hedge`. Off by default. */
  hedge?: boolean | undefined;
}

/** The names of {@link HttpOptions}. */
export const HTTP_OPTIONS = ['retries', 'labels', 'isService', 'jsonRpc', 'classify', 'hedge'] as const;

/** What an answer, or the lack of one, says of the instance. */
export type Verdict = native.Verdict;

/** The meaning of an error. `excused`: it is of the caller's making, so the time until then says nothing either. */
export type Ending = Verdict['outcome'] | 'excused';

/** The parts of a URL that say where it leads. */
export type Origin = { readonly [part in 'origin' | 'protocol' | 'host' | 'hostname' | 'port']: string };

/** `null` for an invalid URL, which the library has to reject itself. */
export function parseUrl(url: string): URL | null {
  try {
    return new URL(url);
  } catch {
    return null;
  }
}

/** An address as a URL spells it. A host that no URL can have fails to connect, and cannot change the other parts. */
export const authority = memoized((address: string) => {
  const url = new URL('http://instance.invalid');
  const { host, port } = hostAndPort(address);
  url.hostname = host.includes(':') ? `[${host}]` : host;
  return `${url.hostname}:${port}`;
});

/** The URL with the instance's address for its host. Each of a URL's setters would parse it again. */
export function directed({ href, protocol, host }: URL, pick: Pick): string {
  const path = href.indexOf('/', protocol.length + 2);
  return href.slice(0, path - host.length) + authority(pick.address) + href.slice(path);
}

/** The meaning of a library's error. Once the request has `reached` its instance, a failed connection is a redirect's. */
export function outcomeOfError(error: unknown, reached: boolean): Ending {
  if (MISTAKES.test(errorType(error))) return 'excused';
  const outcome = outcomeOf(error);
  return reached && outcome === 'connect_fail' ? 'fail' : outcome;
}

function isService(host: string): boolean {
  return host !== '' && host !== 'localhost' && !host.includes('.') && !host.startsWith('[');
}

/** The rules of one adapter. */
export class Rules {
  readonly #client: Client;
  readonly #options: HttpOptions;
  readonly #classifier: Classifier;
  readonly #isService: (host: string) => boolean;

  constructor(client: Client, options: HttpOptions | undefined) {
    const { isService: chosen = isService, ...shared } = known(options, HTTP_OPTIONS);
    checkRetries(shared.retries);
    this.#client = client;
    this.#options = shared;
    this.#classifier = new Classifier(shared);
    this.#isService = chosen;
  }

  /** Whether a URL names a service, rather than saying where to go. */
  namesService(url: Origin): boolean {
    const http = url.protocol === 'http:' || url.protocol === 'https:';
    return http && url.port === '' && this.#isService(url.hostname);
  }

  /** The attempts of one request to `origin`. `repeatable`: its body can be sent again. */
  attempts(origin: Origin, request: OutgoingRequest, repeatable: boolean): HttpAttempts {
    return new HttpAttempts(this.#client, origin, request, this.#options, repeatable, this.#classifier);
  }
}

/** The attempts of an HTTP request, whose host names the service. */
export class HttpAttempts extends Attempts {
  readonly classifier: Classifier;
  readonly #origin: Origin;

  constructor(
    client: Client,
    origin: Origin,
    request: OutgoingRequest,
    options: HttpOptions,
    repeatable: boolean,
    classifier: Classifier,
  ) {
    const hedge = Boolean(options.hedge);
    super(client, request, options, { idempotent: isIdempotent(request.method), repeatable, inherits: true, hedge });
    this.#origin = origin;
    this.classifier = classifier;
  }

  /** Labels the request with the JSON-RPC method in its body. Call it before the first pick. */
  async readMethod(body: unknown): Promise<void> {
    const bytes = await bytesOf(body);
    if (bytes) this.addLabels(native.jsonRpcLabels(bytes));
  }

  /** The first instance; `null` until the service is known: `find` waits for that. Throws
   * `NoEndpointsError`, or `InvalidArgumentError` for an ambiguous host. */
  first(): Pick | null {
    return this.open(this.#origin.hostname, true);
  }

  /** The first instance, once the service is known. Rejects with the signal's reason, as HTTP libraries do. */
  async find(signal: AbortSignal | undefined): Promise<Pick> {
    let service: string;
    try {
      service = await this.client.service(this.#origin.hostname).findHost(signal);
    } catch (error) {
      throw signal?.aborted ? signal.reason : error;
    }
    return this.open(service, false) as Pick;
  }

  /** The verdict on a response. An error of `classify` cancels the attempt, and is thrown. */
  judge(attempt: Attempt, head: Head, body: Buffer | undefined): Verdict {
    try {
      const verdict = this.classifier.verdict(head, body);
      this.note(verdict);
      return verdict;
    } catch (error) {
      endWithError(attempt, 'excused', error, head.status);
      throw error;
    }
  }

  /** Begins an attempt, with a span by OpenTelemetry's HTTP conventions. */
  send(pick: Pick): Attempt {
    const { method, path } = this.request;
    const standard = KNOWN_METHODS.has(method);
    return this.begin(pick, standard ? method : 'HTTP', () => ({
      'http.request.method': standard ? method : '_OTHER',
      'http.request.method_original': standard ? undefined : method,
      'http.request.resend_count': this.retried || undefined,
      'url.full': this.#origin.origin + path.replace(SIGNATURES, '$1REDACTED'),
      'server.port': this.#origin.protocol === 'https:' ? 443 : 80,
    }));
  }
}

/** Ends an attempt that has a response. */
export function endWithStatus(attempt: Attempt, status: number, judged: Verdict): void {
  const classified = judged.outcome === 'ok' ? undefined : judged.outcome;
  attempt.end(judged, status >= 400 ? String(status) : classified, { 'http.response.status_code': status });
}

/** Ends an attempt that failed. `status` is that of a response whose body broke off. */
export function endWithError(attempt: Attempt, ending: Ending, error: unknown, status?: number): Verdict {
  const verdict = { outcome: ending === 'excused' ? 'cancelled' : ending };
  if (ending === 'excused') attempt.excuse();
  attempt.end(verdict, errorType(error), { 'http.response.status_code': status });
  return verdict;
}

/** The code of the error or of its cause, where `fetch` puts it, or else the error's name. */
function errorType(error: unknown): string {
  const { cause, code, name } = Object(error);
  return [cause?.code, code, name].find((one) => typeof one === 'string') ?? '_OTHER';
}
