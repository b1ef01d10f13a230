// Ways to show and to edit a value. None of them changes its bytes.

import { type AnyBytes, fromBytes, toBytes, toHex } from '../../lib/anyBytes';

const BYTES_PER_LINE = 16;
/** Deeper levels of JSON are not indented further, so that the text cannot grow quadratically. */
const MAX_DEPTH = 32;

function lines(value: AnyBytes, format: (line: Uint8Array, offset: number) => string): string {
  const bytes = toBytes(value);
  const line = (_: unknown, number: number) => {
    const offset = number * BYTES_PER_LINE;
    return format(bytes.subarray(offset, offset + BYTES_PER_LINE), offset);
  };
  return Array.from({ length: Math.ceil(bytes.length / BYTES_PER_LINE) }, line).join('\n');
}

/** Offsets, digits and ASCII, as `hexdump -C` prints them. */
export function hexDump(value: AnyBytes): string {
  return lines(value, (line, offset) => {
    const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, '.');
    return `${offset.toString(16).padStart(8, '0')}  ${toHex(line, ' ').padEnd(3 * BYTES_PER_LINE)} ${ascii}`;
  });
}

export function isJson(value: AnyBytes): value is string {
  if (typeof value !== 'string' || !/^\s*[[{]/.test(value)) return false;
  try {
    JSON.parse(value);
    return true;
  } catch {
    return false;
  }
}

/** Changes only the white space of valid JSON. Parsing it would round large numbers and drop repeated names. */
export function indented(json: string): string {
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, MAX_DEPTH))}`;
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g, (token) => {
    if (token === '{' || token === '[') depth += 1;
    if (token === '}' || token === ']') depth -= 1;
    if (token.length > 1) return token.trim();
    if ('{[,'.includes(token)) return token + newline();
    if ('}]'.includes(token)) return newline() + token;
    return token === ':' ? ': ' : '';
  });
}

/** The content of the editor. */
export interface Draft {
  format: 'text' | 'hex';
  text: string;
}

export function hexDraft(value: AnyBytes): Draft {
  return { format: 'hex', text: lines(value, (line) => toHex(line, ' ')) };
}

/** Binary data such as protobuf is often valid UTF-8, but has control characters. */
export function isText(value: AnyBytes): boolean {
  return typeof value === 'string' && !/[^\P{Cc}\t\n\r]/u.test(value);
}

export function draftOf(value: AnyBytes): Draft {
  return typeof value === 'string' && isText(value) ? { format: 'text', text: value } : hexDraft(value);
}

/** Null if the digits are not whole bytes. */
export function draftValue({ format, text }: Draft): AnyBytes | null {
  if (format === 'text') return text;
  const hex = text.replace(/\s+/g, '');
  return hex.length % 2 === 0 && !/[^\da-f]/i.test(hex) ? fromBytes(toBytes({ hex })) : null;
}

/** Whether two values are equal. Both must be strings if they are UTF-8. */
export function isSame(a: AnyBytes, b: AnyBytes): boolean {
  return typeof a === 'string' || typeof b === 'string' ? a === b : a.hex === b.hex;
}
