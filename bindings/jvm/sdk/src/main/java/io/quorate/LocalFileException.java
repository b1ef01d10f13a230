package io.quorate;

import io.quorate.internal.RawFailure;

/** Reading or writing a local file failed. */
public final class LocalFileException extends QuorateException {
  LocalFileException(RawFailure failure) {
    super(failure);
  }
}
