// The typed client of the HTTP API, and its errors.

import createClient from 'openapi-fetch';
import type { components, paths } from './schema';

export type Schema<Name extends keyof components['schemas']> = components['schemas'][Name];

const READ_TIMEOUT_MS = 15_000;
const WRITE_TIMEOUT_MS = 60_000;

/** The server names an action in words, and its spelling on the command line in parentheses. */
export const withoutFlags = (message: string): string =>
  message.replace(/ \((?:'quorate |(?:[^()]* )?--[a-z])[^()]*\)/g, '');

/** The server's error document. `status` is 0 if there was no response. */
export class ApiError extends Error {
  readonly code: string;
  readonly nextStep: string;
  readonly retryable: boolean;

  constructor(
    readonly status: number,
    readonly body: unknown,
  ) {
    const document: { code?: string; message?: string; next_step?: string; retryable?: boolean } = Object(body);
    super(withoutFlags(document.message ?? `the server responded with HTTP status ${status}`));
    this.code = document.code ?? 'unknown';
    this.nextStep = document.next_step ?? '';
    this.retryable = document.retryable ?? false;
  }

  /** Whether the server was not reached, directly or behind a proxy. */
  get isDisconnected(): boolean {
    return this.status === 0 || (this.status > 500 && this.code === 'unknown');
  }

  /** Whether a change may have been made despite this error. */
  get isUncertain(): boolean {
    return this.status === 0 || this.status >= 500;
  }
}

/** Browsers resolve `.` and `..` in a path even if they are percent-encoded, so the API takes `%FF.` and `%FF..`. */
function segment(value: unknown): string {
  return value === '.' || value === '..' ? `%FF${value}` : encodeURIComponent(String(value));
}

async function send(request: Request): Promise<Response> {
  const isRead = request.method === 'GET';
  const signal = AbortSignal.any([request.signal, AbortSignal.timeout(isRead ? READ_TIMEOUT_MS : WRITE_TIMEOUT_MS)]);
  try {
    return await fetch(request, { signal, cache: 'no-store' });
  } catch (error) {
    if (request.signal.aborted) throw error;
    throw new ApiError(0, {
      code: 'unavailable',
      message: 'the server did not respond',
      next_step: isRead
        ? 'check that the server is running and reachable'
        : 'the change may have been made, or may yet be; repeat it only if twice does no harm',
      retryable: true,
    });
  }
}

export const api = createClient<paths>({
  fetch: send,
  pathSerializer: (path, values) => path.replace(/{(\w+)}/g, (_, name: string) => segment(values[name])),
});

/** The data of a response. Throws an `ApiError` for an error status. */
export async function call<T>(request: Promise<{ data?: T; error?: unknown; response: Response }>): Promise<T> {
  const { data, error, response } = await request;
  if (!response.ok) throw new ApiError(response.status, error);
  return data as T;
}
