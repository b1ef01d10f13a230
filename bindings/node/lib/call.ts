/** The description of a call, for a policy's routes and limits. */

import type { CallDescription } from '../native/index.js';
import { InvalidArgumentError } from './errors.js';

/** Labels of a call. Values are matched as text; `null` and `undefined` leave a label out. */
export type Labels = Readonly<
  Record<string, string | number | bigint | boolean | readonly string[] | null | undefined>
>;

/** What a policy's routes and limits can match. */
export interface CallOptions {
  /** The HTTP method; `POST` for gRPC. */
  method?: string | undefined;
  /** The path, with or without a query; `/package.Service/Method` for gRPC. */
  path?: string | undefined;
  /** Labels, such as `{ user: 7 }`. They are not sent anywhere. */
  labels?: Labels | undefined;
  /** The request's headers or gRPC metadata, such as `request.headers`. */
  headers?: Labels | undefined;
}

/** The call in the form that the native addon takes; `undefined` if nothing describes it. */
export function describe(
  options: CallOptions & {
    baggage?: string | null | undefined;
    caller?: string | null | undefined;
    verified?: boolean | undefined;
  },
): CallDescription | undefined {
  const { method, path, labels, headers, baggage, caller, verified } = options;
  if ((method ?? path ?? labels ?? headers ?? baggage ?? caller ?? null) === null) return undefined;
  return {
    method: method ?? undefined,
    path: path ?? undefined,
    labels: labelTexts(labels),
    baggage: baggage ?? undefined,
    caller: caller ?? undefined,
    verified: verified ?? undefined,
    headers: labelTexts(headers, 'header'),
  };
}

/** The labels or headers that have a value, as text. */
export function labelTexts(labels: Labels | null | undefined, kind = 'label'): Record<string, string> | undefined {
  if (labels === undefined || labels === null) return undefined;
  // A Map, an array or a promise has no such properties, so its labels would be lost silently.
  if (Object.prototype.toString.call(labels) !== '[object Object]') {
    throw new InvalidArgumentError(`${kind}s must be a plain object, such as { user: '7' }`);
  }
  const texts: Record<string, string> = {};
  for (const name of Object.keys(labels)) {
    const value = labels[name];
    if (value === undefined || value === null) continue;
    if (typeof value === 'function' || (typeof value === 'object' && !Array.isArray(value))) {
      throw new InvalidArgumentError(`the ${kind} ${JSON.stringify(name)} must be a string, a number or a boolean`);
    }
    texts[name] = String(value);
  }
  return texts;
}
