package io.quorate;

/** The status that an instance reports about itself. */
public enum InstanceStatus {
  /** Ready for calls. */
  UP,
  /** Registered, but not ready yet. */
  STARTING,
  /** Finishing its calls in flight. */
  DRAINING,
  /** Unhealthy. */
  DOWN;

  /** The stable name, as in every other SDK. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
