package io.quorate;

import io.quorate.internal.RawFailure;

/** The client or the handle was closed. */
public final class ClosedException extends QuorateException {
  ClosedException(RawFailure failure) {
    super(failure);
  }
}
