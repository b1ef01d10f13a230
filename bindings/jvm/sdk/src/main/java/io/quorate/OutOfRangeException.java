package io.quorate;

import io.quorate.internal.RawFailure;

/** The requested revision is compacted, or in the future. */
public final class OutOfRangeException extends QuorateException {
  OutOfRangeException(RawFailure failure) {
    super(failure);
  }
}
