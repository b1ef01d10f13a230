package io.quorate;

import java.util.List;

/**
 * The result of a read.
 *
 * @param kvs the keys that were read
 * @param count the number of keys in the range, whatever the limit
 * @param more whether the limit left keys out
 * @param revision the store's revision at the time of the read
 */
public record RangeResult(List<KeyValue> kvs, long count, boolean more, long revision)
    implements OpResult {}
