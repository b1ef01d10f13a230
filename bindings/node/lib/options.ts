/** Checking option objects: a name nobody reads is a mistake, and must not be dropped silently. */

import { InvalidArgumentError } from './errors.js';
import { call, native } from './native.js';

/** A time that a program passes: milliseconds, or text such as `'1m30s'`. */
export type Duration = number | string;

/** The options that may be text. A time is recognized by a name that ends in `Ms`. */
type MayBeText = `${string}Ms` | 'weight' | 'majority' | 'ignorePolicies';

/** Options in which that text is parsed. */
export type Parsed<T> = { [K in keyof T]: K extends MayBeText ? Exclude<T[K], string> : T[K] };

/** The time that was passed as the argument `name`, as a number. */
export function milliseconds(name: string, time: Duration): number {
  return typeof time === 'string' ? call(() => native.parseMilliseconds(name, time)) : time;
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
    if (typeof value !== 'string') continue;
    if (name.endsWith('Ms')) parsed = { ...parsed, [name]: milliseconds(name, value) };
    if (name === 'weight') parsed = { ...parsed, [name]: call(() => native.parseCount(name, value)) };
    if (name === 'majority' || name === 'ignorePolicies') parsed = { ...parsed, [name]: call(() => native.parseBoolean(name, value)) };
  }
  return parsed as Parsed<Partial<T>>;
}
