package io.quorate;

/** Why a pick left the target that the policy gave it. */
public enum Fallback {
  /** The preferred zone has too few available instances. */
  ZONE,
  /** The call's lane has no available instance. */
  EMPTY_LANE,
  /** The subset that the split chose has no available instance. */
  EMPTY_SUBSET,
  /** No target has an available instance, so the route's {@code else} applies. */
  ELSE;

  /** The stable name, as in every other SDK. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
