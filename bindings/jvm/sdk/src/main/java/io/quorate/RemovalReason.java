package io.quorate;

/** Why an instance was removed. */
public enum RemovalReason {
  /** Its client deregistered it or was closed. */
  DEREGISTERED,
  /** It sent no heartbeat for its TTL. */
  LEASE_EXPIRED,
  /** Its session broke and was not resumed within the TTL. */
  SESSION_LOST,
  /** An operator removed it. */
  OPERATOR,
  /** Another node owns it now. */
  MOVED,
  /** Another client registered the same id. */
  REPLACED,
  /** The client's selector no longer matches it. */
  UNSELECTED;

  /** The stable name, as in every other SDK. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
