package io.quorate;

/** The state of a client's connection. */
public enum ConnectionState {
  /** No server was needed yet, or the first attempt is running. */
  IDLE,
  /** A server is reachable. */
  CONNECTED,
  /** No server is reachable. */
  DISCONNECTED,
  /** The client was closed. */
  CLOSED;

  /** The stable name, as in every other SDK. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
