package io.quorate;

import io.quorate.internal.RawFailure;

/** A defect in Quorate. */
public final class InternalException extends QuorateException {
  InternalException(RawFailure failure) {
    super(failure);
  }
}
