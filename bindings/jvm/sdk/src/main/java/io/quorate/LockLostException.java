package io.quorate;

import io.quorate.internal.RawFailure;

/** The lock, leadership, claim or run is no longer held. */
public final class LockLostException extends QuorateException {
  LockLostException(RawFailure failure) {
    super(failure);
  }
}
