package io.quorate;

import io.quorate.internal.Value;

/**
 * The counts of a {@link WorkQueue} at one moment, with its delayed items.
 *
 * @param status all other counts
 * @param delayed items that wait for the end of a delay
 */
public record QueueCounts(QueueStatus status, long delayed) {
  static QueueCounts from(Value value) {
    return new QueueCounts(QueueStatus.from(value), ((Value.QueueStatus) value).getDelayed());
  }
}
