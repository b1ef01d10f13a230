package io.quorate;

/** The source of cached instances or configuration values. */
public enum CacheState {
  /** A server that the client is connected to. */
  LIVE,
  /** A server, but they may be out of date. */
  STALE,
  /** The disk cache of an earlier run; no server has responded yet. */
  SNAPSHOT,
  /** The client's static instances; nothing better is known. */
  STATIC;

  /** The stable name, as in every other SDK. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
