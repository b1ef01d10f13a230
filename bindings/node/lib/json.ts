/** Lets `JSON.stringify` accept results with 64-bit ids, which it writes as decimal strings. */

/** The fields through which a result of the addon contains others that have an id. */
const NESTED = ['kvs', 'kv', 'previous', 'events', 'results', 'info'];

function toJSON(this: object): object {
  return Object.fromEntries(
    Object.entries(this).map(([name, value]) => [name, typeof value === 'bigint' ? String(value) : value]),
  );
}

/** Not enumerable, so that a result still compares, prints and clones as a plain object. */
const TO_JSON = { value: toJSON, writable: true, configurable: true };

/** Adds `toJSON` to each key-value, lease info and server info in `result`. */
export function serializable<T>(result: T): T {
  if (typeof result !== 'object' || result === null) return result;
  if (Array.isArray(result)) result.forEach(serializable);
  else if ('lease' in result || 'grantedMs' in result || 'memberId' in result) {
    Object.defineProperty(result, 'toJSON', TO_JSON);
  } else for (const name of NESTED) serializable((result as Record<string, unknown>)[name]);
  return result;
}
