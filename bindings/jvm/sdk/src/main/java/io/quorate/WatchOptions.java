package io.quorate;

/** The options of {@link QuorateClient#watch(String, WatchOptions)}. */
public final class WatchOptions {
  boolean prefix;
  long startRevision;
  boolean previous;

  /** Options that watch one key from now on. */
  public WatchOptions() {}

  /** Watches all keys that begin with the given key. */
  public WatchOptions prefix(boolean prefix) {
    this.prefix = prefix;
    return this;
  }

  /** Replays the changes from this revision on. 0, the default, means from now on. */
  public WatchOptions startRevision(long startRevision) {
    this.startRevision = startRevision;
    return this;
  }

  /** Includes {@link KeyEvent#previous()}. */
  public WatchOptions previous(boolean previous) {
    this.previous = previous;
    return this;
  }
}
