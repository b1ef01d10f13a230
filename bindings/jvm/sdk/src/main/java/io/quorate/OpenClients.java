package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.RawGuard;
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
 * their instances and unused guards do not wait for the TTL.
 */
final class OpenClients {
  private static final Map<QuorateClient, Boolean> CLOSE_ON_EXIT = new ConcurrentHashMap<>();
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
    List<RawGuard> unused =
        clients.stream().flatMap(client -> Workers.claimForCloser(client).stream()).toList();
    CompletableFuture<?>[] turns =
        clients.stream()
            .flatMap(client -> Workers.turnsBesideCloser(client).stream())
            .toArray(CompletableFuture<?>[]::new);
    long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(1);
    try {
      runAll(clients.stream().map(client -> Pending.of(client::beginExit)), deadline);
      runAll(unused.stream().map(guard -> Pending.of(guard::release)), deadline);
      awaitAll(turns, deadline);
    } catch (InterruptedException | ExecutionException | TimeoutException e) {
      Logs.LOGGER.warn(
          "closing took over 1 s at exit; instances and locks may stay until their TTL");
    }
    Logs.flush();
  }

  private static void runAll(Stream<Pending<Void>> operations, long deadline)
      throws InterruptedException, ExecutionException, TimeoutException {
    CompletableFuture<?>[] started =
        operations.map(operation -> operation.start().done()).toArray(CompletableFuture<?>[]::new);
    awaitAll(started, deadline);
  }

  private static void awaitAll(CompletableFuture<?>[] futures, long deadline)
      throws InterruptedException, ExecutionException, TimeoutException {
    CompletableFuture.allOf(futures).get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
  }
}
