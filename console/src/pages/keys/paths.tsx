// Keys as paths: their folders, their addresses in the console, and their names on the screen.

import { type AnyBytes, asParams, fromBytes, spelled, toBytes } from '../../lib/anyBytes';
import { href } from '../../lib/url';
import { Text } from '../../ui';

const SLASH = 0x2f;
const MAX_CRUMBS = 6;
const MAX_NAME = 300;

export const keyHref = (key: AnyBytes) => href('/keys', asParams('key', key));
export const folderHref = (prefix: AnyBytes) => href('/keys', asParams('prefix', prefix));
export const lockHref = (name: AnyBytes) => (name === '' ? '/locks?name=' : href('/locks', asParams('name', name)));

/** The start of a key up to its last slash. */
export function folderOf(key: AnyBytes): AnyBytes {
  const bytes = toBytes(key);
  return fromBytes(bytes.subarray(0, bytes.lastIndexOf(SLASH) + 1));
}

/** The rest of a key after its folder; all of it if nothing is left. */
export function within(folder: AnyBytes, key: AnyBytes): AnyBytes {
  return fromBytes(toBytes(key).subarray(toBytes(folder).length)) || key;
}

/** The links to the folders above a key or a folder, and its own last part. */
export function trail(path: AnyBytes) {
  const bytes = toBytes(path);
  const ends = [...bytes.keys()].filter((at) => at > 0 && bytes[at - 1] === SLASH);
  const crumbs = ends.slice(-MAX_CRUMBS).map((end, index, shown) => ({
    label: <Name value={fromBytes(bytes.subarray(shown[index - 1] ?? 0, end))} />,
    href: folderHref(fromBytes(bytes.subarray(0, end))),
  }));
  return { crumbs: [{ label: 'Keys', href: '/keys' }, ...crumbs], last: fromBytes(bytes.subarray(ends.at(-1) ?? 0)) };
}

/** A key, a name or a short value. Spaces that a browser would hide are shown. */
export function Name({ value, mono }: { value: AnyBytes; mono?: boolean }) {
  const text = spelled(value).replace(/^ +| +$| {2,}/g, (spaces) => '␣'.repeat(spaces.length));
  return <Text mono={mono}>{text.length > MAX_NAME ? `${text.slice(0, MAX_NAME)}…` : text}</Text>;
}
