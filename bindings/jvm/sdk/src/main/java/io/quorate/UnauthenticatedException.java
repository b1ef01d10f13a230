package io.quorate;

import io.quorate.internal.RawFailure;

/** The credentials are missing or invalid. */
public final class UnauthenticatedException extends QuorateException {
  UnauthenticatedException(RawFailure failure) {
    super(failure);
  }
}
