// The handles that a scenario has named.
import { Fields, Refused } from './lines.mjs';

export const things = new Map();

export function thing(name) {
  const found = things.get(name);
  if (found === undefined) throw new Refused('performer:unknown_name', name);
  return found;
}

export const named = (args, key) => thing(args.neededText(key));
export const nothing = new Fields();

/** The guard of a fenced write, or else the client. */
export const writer = (args) => thing(args.text('holding') ?? args.neededText('client'));

export function hold(name, holding) {
  things.set(name, holding);
  return new Fields({ token: holding.token, key: holding.key });
}
