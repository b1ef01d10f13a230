/** Checking option objects: a name nobody reads is a mistake, and must not be dropped silently. */

import { InvalidArgumentError } from './errors.js';
import { call, native } from './native.js';

/** A time that a program passes: milliseconds, or text such as `'1m30s'`. */
export type Duration = number | string;

/** The options that may be text. A time is recognized by a name that ends in `Ms`. */
type MayBeText = `${string}Ms` | 'weight' | 'maxDeliveries' | 'opensAtSize' | 'concurrency' | 'majority' | 'ignorePolicies' | 'admitWithoutPolicy';

/** Options in which that text is parsed. */
export type Parsed<T> = { [K in keyof T]: K extends MayBeText ? Exclude<T[K], string> : T[K] };

/** The time that was passed as the argument `name`, as a number. */
export function milliseconds(name: string, time: Duration): number {
  return typeof time === 'string' ? call(() => native.parseMilliseconds(name, time)) : time;
}

/** The count that was passed as the argument `name`, as a number. */
export function count(name: string, value: number | string): number {
  if (typeof value === 'string') return call(() => native.parseCount(name, value));
  if (typeof value !== 'number') throw new InvalidArgumentError(`${name} must be a number, got ${typeof value}`);
  return value;
}

/** Throws unless the argument `name` is a function. */
export function callable(name: string, value: unknown): void {
  if (typeof value !== 'function') throw new InvalidArgumentError(`the ${name} must be a function`);
}

/** Options, of which only these names are known, with their text parsed. */
export function known<T extends object>(options: T | undefined, names: readonly (keyof T)[]): Parsed<Partial<T>> {
  if (options === undefined) return {} as Parsed<Partial<T>>;
  if (options === null || typeof options !== 'object') {
    throw new InvalidArgumentError(`options must be an object, got ${options === null ? 'null' : typeof options}`);
  }
  let parsed = options;
  for (const name of Object.keys(options)) {
    if (!(names as readonly string[]).includes(name)) {
      throw new InvalidArgumentError(`unknown option ${JSON.stringify(name)}: use ${names.join(', ')}`);
    }
    const value = options[name as keyof T];
    if (name === 'shared' && typeof (value ?? false) !== 'boolean') {
      throw new InvalidArgumentError(`shared must be true or false, got ${typeof value}`);
    }
    if (typeof value !== 'string') continue;
    if (name.endsWith('Ms')) parsed = { ...parsed, [name]: milliseconds(name, value) };
    if (name === 'weight' || name === 'maxDeliveries' || name === 'opensAtSize' || name === 'concurrency') parsed = { ...parsed, [name]: count(name, value) };
    if (['majority', 'ignorePolicies', 'admitWithoutPolicy'].includes(name)) parsed = { ...parsed, [name]: call(() => native.parseBoolean(name, value)) };
  }
  return parsed as Parsed<Partial<T>>;
}

/** The signal of a call that has no other option. */
export function signalOf(options: { signal?: AbortSignal | undefined } | undefined): AbortSignal | undefined {
  return known(options, ['signal']).signal;
}
