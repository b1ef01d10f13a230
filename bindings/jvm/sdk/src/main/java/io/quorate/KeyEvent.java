package io.quorate;

import io.quorate.internal.RawKeyEvent;
import java.util.Optional;

/**
 * A change of one key.
 *
 * @param kind whether the key was written or deleted
 * @param kv the new version; after a delete, only its key and modRevision are set
 * @param previous the version before, if that was requested and there was one
 */
public record KeyEvent(Kind kind, KeyValue kv, Optional<KeyValue> previous) {
  /** The kinds of change. */
  public enum Kind {
    /** The key was created or overwritten. */
    PUT,
    /** The key was deleted, or its lease ended. */
    DELETE;

    /** The stable name: {@code put} or {@code delete}. */
    @Override
    public String toString() {
      return Names.of(this);
    }
  }

  static KeyEvent from(RawKeyEvent raw) {
    return new KeyEvent(
        raw.getDeleted() ? Kind.DELETE : Kind.PUT,
        KeyValue.from(raw.getKv()),
        Optional.ofNullable(raw.getPrevious()).map(KeyValue::from));
  }
}
