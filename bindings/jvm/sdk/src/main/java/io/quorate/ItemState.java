package io.quorate;

/** The items that {@link WorkQueue#items} lists. */
public enum ItemState {
  /** They wait for a consumer. */
  READY,
  /** A consumer holds them. */
  CLAIMED,
  /** They wait for the end of a delay. */
  DELAYED,
  /** They were set aside. */
  DEAD
}
