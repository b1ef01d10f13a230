package io.quorate;

/** Why the balancer chose an instance. */
public enum Why {
  /** The algorithm chose it. */
  NORMAL,
  /** The algorithm chose it, and it is warming up. */
  SLOW_START,
  /** Only excluded instances are healthy, so the exclusion was ignored. */
  EXCLUDED_FALLBACK,
  /** Too few instances are healthy, so health was ignored. */
  PANIC,
  /** Its circuit breaker is half open, and this call decides whether it closes. */
  PROBE;

  /** The stable name, as in every other SDK. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
