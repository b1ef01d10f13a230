package io.quorate;

import io.quorate.internal.RawFailure;

/** Another client was first, or uses the same name with other settings. */
public final class ConflictException extends QuorateException {
  ConflictException(RawFailure failure) {
    super(failure);
  }
}
