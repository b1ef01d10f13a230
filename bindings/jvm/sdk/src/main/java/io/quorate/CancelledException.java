package io.quorate;

import io.quorate.internal.RawFailure;

/** The call was cancelled, for example by an interrupt. */
public final class CancelledException extends QuorateException {
  CancelledException(RawFailure failure) {
    super(failure);
  }
}
