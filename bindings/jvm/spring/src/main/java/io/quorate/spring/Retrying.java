package io.quorate.spring;

import io.quorate.QuorateException;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Repeats a step of the application's start in the background, while no server is reachable. */
final class Retrying {
  private static final Logger LOG = LoggerFactory.getLogger(Retrying.class);
  private static final long MIN_PAUSE_MS = 500;
  private static final long MAX_PAUSE_MS = 10_000;

  private Retrying() {}

  /** The result; empty after an interrupt, or after an error that is final, which is logged. */
  static <T> Optional<T> untilDone(String action, Supplier<T> step) {
    return untilDone(action, QuorateException::retryable, step);
  }

  /** The same, for the errors that may pass. */
  static <T> Optional<T> untilDone(
      String action, Predicate<QuorateException> mayPass, Supplier<T> step) {
    for (long pause = MIN_PAUSE_MS; ; pause = Math.min(pause * 2, MAX_PAUSE_MS)) {
      try {
        return Optional.of(step.get());
      } catch (QuorateException failure) {
        if (!mayPass.test(failure) && !Thread.currentThread().isInterrupted()) {
          LOG.error("cannot {}: {}", action, failure.getMessage());
          return Optional.empty();
        }
      }
      try {
        Thread.sleep(pause);
      } catch (InterruptedException stopped) {
        Thread.currentThread().interrupt();
        return Optional.empty();
      }
    }
  }
}
