package io.quorate;

import io.quorate.internal.RawFailure;

/** The requested object does not exist. */
public final class NotFoundException extends QuorateException {
  NotFoundException(RawFailure failure) {
    super(failure);
  }
}
