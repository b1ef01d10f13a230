package io.quorate;

import io.quorate.internal.RawFailure;

/** The server does not support the operation. */
public final class UnimplementedException extends QuorateException {
  UnimplementedException(RawFailure failure) {
    super(failure);
  }
}
