package io.quorate;

import io.quorate.internal.RawKeyValue;

/**
 * One version of a key.
 *
 * @param key the key
 * @param value the value; empty after a delete, and in a range of keys only
 * @param createRevision the revision that created the key
 * @param modRevision the revision of its last change
 * @param version the number of puts since it was created
 * @param lease the id of its lease, or 0
 */
public record KeyValue(
    Bytes key, Bytes value, long createRevision, long modRevision, long version, long lease) {
  static KeyValue from(RawKeyValue raw) {
    return new KeyValue(
        new Bytes(raw.getKey()),
        new Bytes(raw.getValue()),
        raw.getCreateRevision(),
        raw.getModRevision(),
        raw.getVersion(),
        raw.getLease());
  }
}
