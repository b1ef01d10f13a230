package io.quorate;

import java.util.HashMap;
import java.util.Map;
import java.util.function.BooleanSupplier;

/**
 * Keeps native guards and registrations reachable until they are released. Collecting one would
 * release it, and the JVM may collect an object while the code that it protects is still running.
 */
final class Held {
  private static final int MIN_PRUNE_SIZE = 64;
  private static final Map<Object, BooleanSupplier> HELD = new HashMap<>();
  private static int pruneSize = MIN_PRUNE_SIZE;

  private Held() {}

  /** Those that were lost and never closed are pruned whenever the set has doubled. */
  static synchronized void keep(Object raw, BooleanSupplier active) {
    if (HELD.size() >= pruneSize) {
      HELD.values().removeIf(other -> !other.getAsBoolean());
      pruneSize = Math.max(MIN_PRUNE_SIZE, 2 * HELD.size());
    }
    HELD.put(raw, active);
  }

  static synchronized void forget(Object raw) {
    HELD.remove(raw);
  }
}
