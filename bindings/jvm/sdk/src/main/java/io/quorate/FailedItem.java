package io.quorate;

import io.quorate.internal.RawItem;
import java.util.Optional;

/**
 * A dead letter of a {@link WorkQueue}, with its error.
 *
 * @param item the item that was set aside
 * @param lastError why its last delivery has failed, if its consumer has said so or died
 */
public record FailedItem(QueueItem item, Optional<String> lastError) {
  static FailedItem from(RawItem raw) {
    return new FailedItem(QueueItem.from(raw), Optional.ofNullable(raw.getLastError()));
  }
}
