package io.quorate;

import io.quorate.internal.Jni;
import io.quorate.internal.QuorateKt;
import io.quorate.internal.RawPick;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The result of a pick, shared by all picks with the same result. The core identifies it by a
 * number, so that only the first of them converts any object.
 */
record Choice(Instance instance, RawPick raw) {
  /** At this size the cache is cleared, which also drops the instances that are gone. */
  private static final int MAX_CACHED = 1 << 15;

  private static final Map<Long, Choice> CACHE = new ConcurrentHashMap<>();

  /** The result of a pick that is not reported yet. */
  static Choice of(long ticket) {
    long number = Jni.choice(ticket);
    Choice choice = CACHE.get(number);
    if (choice == null) {
      RawPick raw = Native.call(() -> QuorateKt.describePick(ticket));
      choice = new Choice(Instance.from(raw.getInstance()), raw);
      if (CACHE.size() >= MAX_CACHED) {
        CACHE.clear();
      }
      CACHE.put(number, choice);
    }
    return choice;
  }
}
