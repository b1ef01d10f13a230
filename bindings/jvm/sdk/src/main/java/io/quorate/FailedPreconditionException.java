package io.quorate;

import io.quorate.internal.RawFailure;

/** The current state does not allow the operation. */
public final class FailedPreconditionException extends QuorateException {
  FailedPreconditionException(RawFailure failure) {
    super(failure);
  }
}
