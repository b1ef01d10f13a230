package io.quorate;

import io.quorate.internal.RawFailure;

/** The session or lease behind a handle has ended. */
public final class SessionExpiredException extends QuorateException {
  SessionExpiredException(RawFailure failure) {
    super(failure);
  }
}
