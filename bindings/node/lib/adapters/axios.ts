/** axios with service names for hosts. */

import type { Readable } from 'node:stream';
import { urlToHttpOptions } from 'node:url';
import type { AxiosAdapter, AxiosError, AxiosResponse, AxiosStatic, InternalAxiosRequestConfig as Config } from 'axios';
import type { Client } from '../client.js';
import { InvalidArgumentError, QuorateError } from '../errors.js';
import { native } from '../native.js';
import type { Pick } from '../pick.js';
import type { Attempt } from './attempts.js';
import { hasBroken, isStream, viewOf } from './body.js';
import { decode, type Head, headOf } from './classify.js';
import { exchange, type Transfer } from './exchange.js';
import { headerIn, withHeaders } from './headers.js';
import { directed, type Ending, type HttpAttempts, type HttpOptions, outcomeOfError, parseUrl, Rules } from './http.js';
import { memoized } from './memo.js';

export type { OutgoingRequest } from './attempts.js';
export type { InspectedResponse } from './classify.js';
export type { HttpOptions } from './http.js';

type Redirect = Parameters<NonNullable<Config['beforeRedirect']>>[0];
type Cancellable = { subscribe(listener: () => void): void; unsubscribe(listener: () => void): void };

/** A response, with axios's error if `validateStatus` rejected it. */
interface Result {
  response: AxiosResponse;
  rejection?: AxiosError;
}

/** One request to a service. */
interface Call {
  axios: AxiosStatic;
  config: Config;
  /** Without `config.params`, which axios appends. */
  url: URL;
  began: number;
}

/**
 * An adapter that sends `http://shop/items` to an instance of the service `shop`, through axios's `http` adapter:
 *
 *     axios.create({ adapter: createAdapter(client, axios) });
 *
 * It routes, reports and retries as `createFetch` does; interceptors see one request, to the service's name. The
 * `Host` header and the name in the certificate stay the service's. Other URLs are left as they are.
 *
 * `library` is the default export of axios, because `import` and `require` load copies with different classes.
 */
export function createAdapter<Adapter>(
  client: Client,
  library: { getAdapter(name: 'http'): Adapter },
  options?: HttpOptions,
): Adapter {
  if (typeof library?.getAdapter !== 'function') {
    throw new InvalidArgumentError('the second argument must be the default export of axios 1.7 or newer');
  }
  const axios = library as unknown as AxiosStatic;
  const rules = new Rules(client, options);
  const withoutDefaults = new axios.Axios({});
  const adapter: AxiosAdapter = async (config) => {
    const { baseURL, allowAbsoluteUrls, params, paramsSerializer } = config;
    const url = parseUrl(withoutDefaults.getUri({ url: config.url, baseURL, allowAbsoluteUrls }));
    if (!url || config.socketPath || !rules.namesService(url)) return axios.getAdapter('http')(config);

    const call = { axios, config, url, began: performance.now() };
    const { pathname, search } = params
      ? new URL(withoutDefaults.getUri({ url: url.href, params, paramsSerializer }))
      : url;
    const headers = Object.entries(config.headers).filter(([, value]) => value);
    const header = (name: string): string | undefined => headerIn(headers, name, ',') || undefined;
    const outgoing = { method: (config.method ?? 'get').toUpperCase(), path: pathname + search, header };
    try {
      const attempts = rules.attempts(url, outgoing, !isStream(config.data));
      if (attempts.classifier.jsonRpc) await attempts.readMethod(config.data);
      const first = attempts.first() ?? (await discover(call, attempts));
      const prepare = (pick: Pick, added: Attempt['headers']) => new AxiosTransfer(call, pick, added);
      const { response, rejection } = await exchange(attempts, first, config.signal, prepare);
      if (rejection) throw rejection;
      return response;
    } catch (error) {
      throw error instanceof QuorateError ? axios.AxiosError.from(error, error.code, config) : error;
    }
  };
  return adapter as Adapter;
}

/** Waits for the service's first view, within the request's `timeout`. */
async function discover(call: Call, attempts: HttpAttempts): Promise<Pick> {
  const { config } = call;
  const waiting = new AbortController();
  const expire = (): void => waiting.abort(timeoutError(call, timeoutMessage(config)));
  const timer = config.timeout ? setTimeout(expire, config.timeout) : undefined;
  // axios replaces the error of a request that its caller has cancelled.
  const unsubscribe = onCancel(config, () => waiting.abort());
  try {
    return await attempts.find(waiting.signal);
  } finally {
    clearTimeout(timer);
    unsubscribe();
  }
}

/** Returns a function that removes the listener. */
function onCancel({ signal, cancelToken }: Config, listener: () => void): () => void {
  const token = cancelToken as Cancellable | undefined;
  if (signal?.aborted) listener();
  signal?.addEventListener?.('abort', listener);
  token?.subscribe(listener);
  return () => {
    signal?.removeEventListener?.('abort', listener);
    token?.unsubscribe(listener);
  };
}

function timeoutMessage(config: Config): string {
  return config.timeoutErrorMessage || `timeout of ${config.timeout}ms exceeded`;
}

function timeoutError({ axios, config }: Call, message: string): AxiosError {
  return new axios.AxiosError(message, config.transitional?.clarifyTimeoutError ? 'ETIMEDOUT' : 'ECONNABORTED', config);
}

const parseNoProxy = memoized((list: string) => {
  const entries = list.toLowerCase().split(/[\s,]+/);
  const hosts = (port: RegExp) => entries.map((entry) => entry.replace(port, '').replace(/^\*/, ''));
  return { http: hosts(/:80$/), https: hosts(/:443$/) };
});

/** Whether `NO_PROXY` lists the service. axios itself looks for the instance's address there. */
function bypassesProxy({ hostname, protocol }: URL): boolean {
  const { http, https } = parseNoProxy(process.env.no_proxy || process.env.NO_PROXY || '');
  const hosts = protocol === 'https:' ? https : http;
  return hosts.some((host) => (host.startsWith('.') ? hostname.endsWith(host) : host === hostname));
}

/** One attempt through axios's `http` adapter. */
class AxiosTransfer implements Transfer<Result> {
  readonly #call: Call;
  readonly #pick: Pick;
  readonly #added: Attempt['headers'];
  #redirected = false;
  /** A redirect has left the instance. */
  #left = false;

  constructor(call: Call, pick: Pick, added: Attempt['headers']) {
    this.#call = call;
    this.#pick = pick;
    this.#added = added;
  }

  async send(expiry: AbortSignal | undefined): Promise<Result> {
    const { axios, config } = this.#call;
    const sent = this.#config();
    const expired = () => Object.assign(timeoutError(this.#call, expiry?.reason.message), { name: 'TimeoutError' });
    let result: Result | undefined;
    let unsubscribe = (): void => {};
    if (expiry) {
      const either = new AbortController();
      sent.signal = either.signal;
      unsubscribe = onCancel({ ...config, cancelToken: undefined }, () => either.abort());
      expiry.addEventListener('abort', () => (result ? this.stream(result)?.destroy(expired()) : either.abort()));
    }
    // The caller gets its own config back, so that an interceptor which repeats the request calls the service.
    try {
      result = { response: Object.assign(await axios.getAdapter('http')(sent), { config }) };
    } catch (error) {
      if (expiry?.aborted) throw expired();
      if (!axios.isAxiosError(error)) throw error;
      if (error.config) error.config = config;
      if (error.response) error.response.config = config;
      // A response without data has broken off.
      if (error.response?.data === undefined) throw error;
      result = { response: error.response, rejection: error };
    } finally {
      const stream = result && this.stream(result);
      if (stream) stream.once('close', unsubscribe);
      else unsubscribe();
    }
    return result;
  }

  outcome(error: unknown): Ending {
    const { axios, config } = this.#call;
    if (hasBroken(config.data, error)) return 'excused';
    if (Object(error).code === 'ERR_CANCELED') return 'cancelled';
    // axios rejects a bad option before it has a request.
    if (!axios.isAxiosError(error) || !error.request || /max(Body|Content)Length/.test(error.message)) return 'excused';
    return error.code === 'ECONNABORTED' && !error.cause ? 'timeout' : outcomeOfError(error, this.#redirected);
  }

  hadHead(error: unknown): boolean {
    const { request } = Object(error);
    return Boolean((request?._currentRequest ?? request)?.res);
  }

  head({ response }: Result): Head {
    return headOf(response.status, response.headers);
  }

  async peek({ response: { data } }: Result, head: Head): Promise<Buffer | undefined> {
    const isText = typeof data === 'string' && data.length <= native.MAX_INSPECTED_BYTES;
    const bytes = isText ? Buffer.from(data, this.#call.config.responseEncoding as BufferEncoding) : viewOf(data);
    // axios removes `content-encoding` if it has decompressed the body.
    return bytes && decode(head, bytes);
  }

  stream({ response: { data } }: Result): Readable | null {
    return isStream(data) ? data : null;
  }

  #config(): Config {
    const { axios, config, url, began } = this.#call;
    const headers = new axios.AxiosHeaders(config.headers).set('Host', url.host, false);
    for (const [name, value] of Object.entries(this.#added)) {
      if (value) headers.set(name, value, true);
      else headers.delete(name);
    }
    // axios's config is a hash table, which a spread copies several times as slowly.
    const copy: Record<string | symbol, unknown> = {};
    for (const name of Object.keys(config)) copy[name] = config[name as keyof Config];
    for (const name of Object.getOwnPropertySymbols(config)) copy[name] = Reflect.get(config, name);
    const beforeRedirect: Config['beforeRedirect'] = (...redirect) => {
      this.#redirect(redirect[0], headers);
      config.beforeRedirect?.(...redirect);
    };
    const target = directed(url, this.#pick);
    const sent: Config = Object.assign(copy, { headers, baseURL: undefined, url: target, beforeRedirect });
    if (!config.proxy && bypassesProxy(url)) sent.proxy = false;
    if (config.timeout && config.timeout > 0) {
      sent.timeout = Math.max(1, Math.ceil(config.timeout - (performance.now() - began)));
      sent.timeoutErrorMessage = timeoutMessage(config);
    }
    return sent;
  }

  /** Keeps a redirect within the service at this instance, and removes the added headers from any other. */
  #redirect(next: Redirect, sent: Config['headers']): void {
    const { config, url } = this.#call;
    const location = new URL(next.href);
    const instance = new URL(directed(url, this.#pick));
    // A relative location is resolved against the `Host` header, but keeps the instance's port.
    if (location.hostname === url.hostname && location.port === instance.port) location.port = '';
    this.#redirected = true;
    if (!this.#left && location.origin !== url.origin && location.origin !== instance.origin) {
      this.#left = true;
      // Those that axios has removed as sensitive stay removed.
      const kept = Object.keys(next.headers).map((name) => name.toLowerCase());
      const added = kept.filter((name) => Object.hasOwn(this.#added, name));
      next.headers = withHeaders(
        next.headers,
        Object.fromEntries(added.map((name) => [name, config.headers.get(name) as string])),
      );
    }
    if (location.origin !== url.origin) return;

    const target = new URL(directed(location, this.#pick));
    const { protocol, hostname, port, path } = urlToHttpOptions(target);
    Object.assign(next, { href: target.href, protocol, host: hostname, hostname, port, path });
    // axios took the name and the address for two origins, and has removed the credentials.
    const before = Object.entries(this.#left ? {} : sent.toJSON());
    const restored = Object.fromEntries(before.filter(([name]) => !/^content-/i.test(name)));
    next.headers = { ...withHeaders({ ...restored, ...next.headers }, { host: '' }), Host: url.host };
    // These hooks of axios have run with the name, and need the address.
    for (const hook of ['proxy', 'auth']) next.beforeRedirects?.[hook]?.(next);
  }
}
