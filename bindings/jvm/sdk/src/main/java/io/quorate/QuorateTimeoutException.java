package io.quorate;

import io.quorate.internal.RawFailure;

/** The deadline passed. A write may or may not have taken effect. */
public final class QuorateTimeoutException extends QuorateException {
  QuorateTimeoutException(RawFailure failure) {
    super(failure);
  }
}
