package io.quorate.spring;

import io.quorate.QuorateException;
import java.util.function.Predicate;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Repeats a step of the application's start in the background, while no server is reachable. */
final class Retrying {
  private static final Logger LOG = LoggerFactory.getLogger(Retrying.class);
  private static final long MIN_PAUSE_MS = 500;
  private static final long MAX_PAUSE_MS = 10_000;

  private Retrying() {}

  /** Also returns after an interrupt, and after an error that is final, which is logged. */
  static void untilDone(String action, Runnable step) {
    untilDone(action, QuorateException::retryable, step);
  }

  /** The same, for the errors that may pass. */
  static void untilDone(String action, Predicate<QuorateException> mayPass, Runnable step) {
    for (long pause = MIN_PAUSE_MS; ; pause = Math.min(pause * 2, MAX_PAUSE_MS)) {
      try {
        step.run();
        return;
      } catch (QuorateException failure) {
        if (!mayPass.test(failure) && !Thread.currentThread().isInterrupted()) {
          LOG.error("cannot {}: {}", action, failure.getMessage());
          return;
        }
      }
      try {
        Thread.sleep(pause);
      } catch (InterruptedException stopped) {
        Thread.currentThread().interrupt();
        return;
      }
    }
  }
}
