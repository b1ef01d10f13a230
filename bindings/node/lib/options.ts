/** Checking option objects: a name nobody reads is a mistake, and must not be dropped silently. */

import { InvalidArgumentError } from './errors.js';
import { call, native } from './native.js';

/** A time that a program passes: milliseconds, or text such as `'1m30s'`. */
export type Duration = number | string;

/** Options in which every time, recognized by a name that ends in `Ms`, is a number. */
export type Parsed<T> = { [K in keyof T]: K extends `${string}Ms` ? Exclude<T[K], string> : T[K] };

/** The time that was passed as the argument `name`, as a number. */
export function milliseconds(name: string, time: Duration): number {
  return typeof time === 'string' ? call(() => native.parseMilliseconds(name, time)) : time;
}

/** Options, of which only these names are known, with their times as numbers. */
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
    if (name.endsWith('Ms')) {
      const time = options[name as keyof T];
      if (typeof time === 'string') parsed = { ...parsed, [name]: milliseconds(name, time) };
    }
  }
  return parsed as Parsed<Partial<T>>;
}
