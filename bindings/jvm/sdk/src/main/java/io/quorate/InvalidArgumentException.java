package io.quorate;

import io.quorate.internal.RawFailure;

/** An argument is invalid, and the call can never succeed with it. */
public final class InvalidArgumentException extends QuorateException {
  InvalidArgumentException(RawFailure failure) {
    super(failure);
  }
}
