package io.quorate;

import io.quorate.internal.Value;
import java.util.Collections;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The values under a prefix at one revision. It has all of a transaction or none of it.
 *
 * @param revision the store's revision at which the prefix had these values
 * @param values by their keys, without the prefix
 */
public record ConfigSnapshot(long revision, SortedMap<String, Bytes> values) {
  /** Copies the values. */
  public ConfigSnapshot {
    values = Collections.unmodifiableSortedMap(new TreeMap<>(values));
  }

  /** The value of a key, which is given without the prefix. */
  public Optional<Bytes> get(String key) {
    return Optional.ofNullable(values.get(key));
  }

  /** Like {@link #get}, decoded as UTF-8. */
  public Optional<String> getString(String key) {
    return get(key).map(Bytes::toString);
  }

  /** Leaves the values out, because they may be secrets. */
  @Override
  public String toString() {
    return "ConfigSnapshot[revision=" + revision + ", keys=" + values.keySet() + "]";
  }

  static ConfigSnapshot from(Value value) {
    var raw = (Value.Snapshot) value;
    var values = new TreeMap<String, Bytes>();
    raw.getValues().forEach((key, bytes) -> values.put(key, new Bytes(bytes)));
    return new ConfigSnapshot(raw.getRevision(), values);
  }
}
