package io.quorate;

import io.quorate.internal.RawFailure;

/** Stored data is damaged. */
public final class CorruptException extends QuorateException {
  CorruptException(RawFailure failure) {
    super(failure);
  }
}
