package io.quorate;

import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Keeps clients reachable until they are closed, and closes them when the JVM shuts down, so that
 * their instances and locks do not wait for the TTL.
 */
final class OpenClients {
  private static final Map<QuorateClient, Boolean> CLOSE_ON_EXIT = new ConcurrentHashMap<>();

  static {
    try {
      Runtime.getRuntime().addShutdownHook(new Thread(OpenClients::exit, "quorate-exit"));
    } catch (IllegalStateException e) {
      // The first client was opened by another shutdown hook, which has to close it.
    }
  }

  private OpenClients() {}

  static void add(QuorateClient client, boolean closeOnExit) {
    CLOSE_ON_EXIT.put(client, closeOnExit);
  }

  static void remove(QuorateClient client) {
    CLOSE_ON_EXIT.remove(client);
  }

  private static void exit() {
    CompletableFuture<?>[] closing =
        CLOSE_ON_EXIT.entrySet().stream()
            .filter(Map.Entry::getValue)
            .map(entry -> entry.getKey().closeOp().start().done())
            .toArray(CompletableFuture<?>[]::new);
    try {
      CompletableFuture.allOf(closing).get(1, TimeUnit.SECONDS);
    } catch (InterruptedException | ExecutionException | TimeoutException e) {
      Logs.LOGGER.warn(
          "closing took over 1 s at exit; instances and locks may stay until their TTL");
    }
    Logs.flush();
  }
}
