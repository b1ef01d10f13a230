package io.quorate;

import io.quorate.internal.RawFailure;
import java.time.Duration;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** A limit was reached. */
public final class ResourceExhaustedException extends QuorateException {
  private final @Nullable Long retryAfterNanos;

  ResourceExhaustedException(RawFailure failure) {
    super(failure);
    retryAfterNanos = failure.getRetryAfter();
  }

  /** For a call that {@code admit} rejected, the time after which it may be admitted. */
  public Optional<Duration> retryAfter() {
    return Optional.ofNullable(retryAfterNanos).map(Duration::ofNanos);
  }
}
