package io.quorate;

import io.quorate.internal.RawNewItem;

/**
 * An item for {@link WorkQueue#putAll}.
 *
 * @param value its content
 * @param options its options
 */
public record NewItem(Bytes value, ItemOptions options) {
  /** A text without options. */
  public NewItem(String value) {
    this(Bytes.of(value, "value"), new ItemOptions());
  }

  RawNewItem raw() {
    return new RawNewItem(
        Bytes.array(value, "value"),
        options.priority,
        options.name,
        options.idempotencyKey,
        Native.nanosOrNull(options.delay));
  }
}
