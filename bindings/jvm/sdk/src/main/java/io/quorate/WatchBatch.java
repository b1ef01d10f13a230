package io.quorate;

import io.quorate.internal.Value;
import java.util.List;

/**
 * All watched changes of one or more revisions.
 *
 * @param revision the revision up to which the watch has now seen every change
 * @param events the changes, in order
 */
public record WatchBatch(long revision, List<KeyEvent> events) {
  static WatchBatch from(Value value) {
    Value.Batch batch = (Value.Batch) value;
    return new WatchBatch(
        batch.getRevision(), batch.getEvents().stream().map(KeyEvent::from).toList());
  }
}
