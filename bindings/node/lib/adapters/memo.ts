/** Remembers the results of pure functions that every request calls with one of a few arguments. */

/** With more results than this, all are forgotten. */
const MAX_RESULTS = 1_024;

/** Callers share the results, and must not change them. */
export function memoized<K, V>(compute: (key: K) => V): (key: K) => V {
  const results = new Map<K, V>();
  return (key) => {
    let result = results.get(key);
    if (result === undefined) {
      if (results.size === MAX_RESULTS) results.clear();
      result = compute(key);
      results.set(key, result);
    }
    return result;
  };
}
