package io.quorate;

import io.quorate.internal.RawItem;
import java.util.Optional;

/**
 * An item of a {@link WorkQueue}.
 *
 * @param value its content
 * @param name the name that it was put with
 * @param priority lower numbers come first; 0 in a FIFO queue
 * @param deliveries how often it was claimed
 * @param lastError why its last delivery has failed, if its consumer has said so or died
 */
public record QueueItem(
    Bytes value, Optional<String> name, int priority, long deliveries, Optional<String> lastError) {
  static QueueItem from(RawItem raw) {
    return new QueueItem(
        new Bytes(raw.getValue()),
        Optional.ofNullable(raw.getName()),
        raw.getPriority(),
        raw.getDeliveries(),
        Optional.ofNullable(raw.getLastError()));
  }
}
