package io.quorate;

import io.quorate.internal.RawClient;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/**
 * Keeps clients reachable until they are closed, and closes them when the JVM shuts down, so that
 * their instances and the guards of their jobs do not wait for the TTL.
 */
final class OpenClients {
  private static final Map<QuorateClient, Boolean> CLOSE_ON_EXIT = new ConcurrentHashMap<>();
  private static final Map<CompletableFuture<?>, RawClient> LOOPS = new ConcurrentHashMap<>();
  private static volatile boolean isExiting;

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

  /** Has the shutdown hook wait for the end of a {@code run}, if it closes this client. */
  static void awaitAtExit(RawClient client, CompletableFuture<?> ended) {
    if (LOOPS.put(ended, client) == null) {
      ended.thenRun(() -> LOOPS.remove(ended));
    }
  }

  /** Whether the shutdown hook has begun. */
  static boolean isExiting() {
    return isExiting;
  }

  static void remove(QuorateClient client) {
    CLOSE_ON_EXIT.remove(client);
  }

  /**
   * Other threads and hooks run on, so their guards signal the loss but stay renewed until the JVM
   * halts. The loss interrupts the job of a {@code run}, so waiting for it saves others the TTL.
   */
  private static void exit() {
    isExiting = true;
    List<RawClient> clients =
        CLOSE_ON_EXIT.entrySet().stream()
            .filter(Map.Entry::getValue)
            .map(entry -> entry.getKey().raw)
            .toList();
    Stream<CompletableFuture<?>> closes =
        clients.stream().map(client -> Pending.of(client::beginExit).start().done());
    Stream<CompletableFuture<?>> loops =
        LOOPS.entrySet().stream()
            .filter(loop -> clients.contains(loop.getValue()))
            .map(Map.Entry::getKey);
    try {
      CompletableFuture.allOf(Stream.concat(closes, loops).toArray(CompletableFuture<?>[]::new))
          .get(1, TimeUnit.SECONDS);
    } catch (InterruptedException | ExecutionException | TimeoutException e) {
      Logs.LOGGER.warn(
          "closing took over 1 s at exit; instances and locks may stay until their TTL");
    }
    Logs.flush();
  }
}
