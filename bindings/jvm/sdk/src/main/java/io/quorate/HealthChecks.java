package io.quorate;

import io.quorate.internal.Value;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.function.Consumer;

/** Responds to the core's requests for a health check. */
final class HealthChecks {
  /** One thread for each check in progress, so that checks that hang delay nothing else. */
  private static final Executor CHECKERS =
      Executors.newCachedThreadPool(
          task -> {
            var thread = new Thread(task, "quorate-check");
            thread.setDaemon(true);
            return thread;
          });

  private HealthChecks() {}

  /** Calls {@code healthy} for each request, until the stream ends. */
  static void serve(
      EventStream<Value.Check> requests, Callable<Boolean> healthy, Consumer<Throwable> log) {
    requests.forEachAsync(
        request -> CHECKERS.execute(() -> request.getCheck().report(passes(healthy, log))));
  }

  private static boolean passes(Callable<Boolean> healthy, Consumer<Throwable> log) {
    try {
      return healthy.call();
    } catch (Throwable failure) {
      // Also an Error: a request without a response would end the checks.
      log.accept(failure);
      return false;
    }
  }
}
