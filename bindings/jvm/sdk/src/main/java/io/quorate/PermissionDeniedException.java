package io.quorate;

import io.quorate.internal.RawFailure;

/** The caller is not allowed to do this. */
public final class PermissionDeniedException extends QuorateException {
  PermissionDeniedException(RawFailure failure) {
    super(failure);
  }
}
