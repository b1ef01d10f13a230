package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.RawGuard;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The threads that have acquired or used one guard. Closing a client releases a guard only if none
 * of them can run beside the closer.
 */
final class Workers {
  private static final int MAX_THREADS = 8;

  /** The guards that the program has not released. */
  private static final Map<RawGuard, Workers> ALL =
      Collections.synchronizedMap(new WeakHashMap<>());

  private final RawClient client;
  private final Set<Thread> threads = new HashSet<>();
  private boolean hasAcquirer;
  private boolean runsAnywhere;

  /** The thread that released the guard by closing its client. */
  private volatile @Nullable Thread closer;

  /** Completes when a {@link JobLoop} has ended the guard. */
  private volatile @Nullable CompletableFuture<?> turn;

  private Workers(RawClient client) {
    this.client = client;
  }

  static Workers track(RawClient client, RawGuard guard) {
    Workers workers = new Workers(client);
    ALL.put(guard, workers);
    return workers;
  }

  static void forget(RawGuard guard) {
    ALL.remove(guard);
  }

  /**
   * Records that the calling thread has blocked for a result, which may be a guard. The work of a
   * guard that only a callback or a coroutine receives can run on any thread.
   */
  static <T extends @Nullable Object> T received(T result) {
    Object value = result instanceof Optional<?> optional ? optional.orElse(null) : result;
    if (value instanceof Guard guard) {
      guard.workers.addAcquirer();
    }
    return result;
  }

  /**
   * Returns the client's guards that the calling thread may release, and records it as their
   * closer.
   */
  static List<RawGuard> claimForCloser(RawClient client) {
    List<RawGuard> own = new ArrayList<>();
    ALL.forEach(
        (guard, workers) -> {
          if (workers.client == client && workers.closer == null && workers.areOnlyCaller()) {
            workers.closer = Thread.currentThread();
            own.add(guard);
          }
        });
    return own;
  }

  /**
   * Whether another thread has released the guard by closing its client, and the program has not
   * yet.
   */
  static boolean wasReleasedByOther(RawGuard guard) {
    Workers workers = ALL.get(guard);
    return workers != null && workers.closer != null && workers.closer != Thread.currentThread();
  }

  /** The ends of the turns that run beside the closer of a client. */
  static List<CompletableFuture<?>> turnsBesideCloser(RawClient client) {
    List<CompletableFuture<?>> turns = new ArrayList<>();
    ALL.forEach(
        (guard, workers) -> {
          if (workers.client == client && workers.closer == null && workers.turn != null) {
            turns.add(workers.turn);
          }
        });
    return turns;
  }

  void setTurn(CompletableFuture<?> turn) {
    this.turn = turn;
  }

  synchronized void addCaller() {
    if (!runsAnywhere && threads.add(Thread.currentThread())) {
      threads.removeIf(thread -> !thread.isAlive());
      runsAnywhere = threads.size() > MAX_THREADS;
    }
  }

  synchronized void addCoroutine() {
    runsAnywhere = true;
  }

  private synchronized void addAcquirer() {
    hasAcquirer = true;
    addCaller();
  }

  /**
   * A thread often ends by passing its work on, as {@code main} does. The end of all therefore
   * counts only when the JVM shuts down for lack of threads.
   */
  private synchronized boolean areOnlyCaller() {
    if (!hasAcquirer || runsAnywhere) {
      return false;
    }
    List<Thread> alive = threads.stream().filter(Thread::isAlive).toList();
    return alive.isEmpty()
        ? Thread.getAllStackTraces().values().stream().anyMatch(stack -> isIn(stack, "shutdown"))
        : alive.stream()
            .allMatch(one -> one == Thread.currentThread() || isIn(one.getStackTrace(), "exit"));
  }

  /** Only the stacks show how a shutdown began. Neither method returns to the program. */
  private static boolean isIn(StackTraceElement[] stack, String method) {
    return Arrays.stream(stack)
        .filter(frame -> frame.getClassName().equals("java.lang.Shutdown"))
        .anyMatch(frame -> frame.getMethodName().equals(method));
  }
}
