package io.quorate;

/** The field by which a range is sorted. */
public enum SortBy {
  /** {@link KeyValue#key()}. */
  KEY,
  /** {@link KeyValue#version()}. */
  VERSION,
  /** {@link KeyValue#createRevision()}. */
  CREATE_REVISION,
  /** {@link KeyValue#modRevision()}. */
  MOD_REVISION,
  /** {@link KeyValue#value()}. */
  VALUE;

  /** The stable name, such as {@code mod_revision}. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
