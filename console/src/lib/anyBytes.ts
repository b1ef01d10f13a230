// Keys and values as the API spells them: a string, or `{hex}` if they are not UTF-8.

import type { Schema } from '../api';
import { utf8 } from './bytes';

export type AnyBytes = Schema<'AnyBytes'>;

const DIGITS = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

export function toHex(bytes: Uint8Array, separator = ''): string {
  return Array.from(bytes, (byte) => DIGITS[byte]).join(separator);
}

export function toBytes(value: AnyBytes): Uint8Array {
  if (typeof value === 'string') return utf8(value);
  const byte = (_: unknown, at: number) => Number.parseInt(value.hex.slice(2 * at, 2 * at + 2), 16);
  return Uint8Array.from({ length: value.hex.length / 2 }, byte);
}

export function fromBytes(bytes: Uint8Array): AnyBytes {
  try {
    // By default, the decoder would drop a byte order mark.
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { hex: toHex(bytes) };
  }
}

/** Equal for equal bytes, however they are spelled. */
export const identity = (value: AnyBytes): string => toHex(toBytes(value));

/** For people: in a value that is not UTF-8, each byte outside ASCII is `\xNN`. */
export function spelled(value: AnyBytes): string {
  if (typeof value === 'string') return value;
  const letter = (byte: number) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${DIGITS[byte]}`);
  return Array.from(toBytes(value), letter).join('');
}

type Params<Name extends string> = Partial<Record<Name | `${Name}_hex`, string>>;

/** The parameter `name` or `name_hex`, for the API and for the console's own addresses. */
export function asParams<Name extends string>(name: Name, value: AnyBytes): Params<Name> {
  if (typeof value === 'string' && !value.includes('\ufffd')) return { [name]: value } as Params<Name>;
  return { [`${name}_hex`]: typeof value === 'string' ? identity(value) : value.hex } as Params<Name>;
}

export function fromParams(params: URLSearchParams, name: string): AnyBytes | null {
  const hex = params.get(`${name}_hex`);
  return hex ? { hex } : params.get(name);
}
