package io.quorate;

import io.quorate.internal.RawFailure;

/** The service has no instance to pick. */
public final class NoEndpointsException extends QuorateException {
  NoEndpointsException(RawFailure failure) {
    super(failure);
  }
}
