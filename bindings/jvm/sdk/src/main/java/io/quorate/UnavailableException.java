package io.quorate;

import io.quorate.internal.RawFailure;

/** No server is reachable, or the cluster has no leader. */
public final class UnavailableException extends QuorateException {
  UnavailableException(RawFailure failure) {
    super(failure);
  }
}
