package io.quorate.internal;

import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;

/** A running native operation, which must be either taken or closed. Not part of the API. */
public final class Operation implements AutoCloseable {
  private static final Map<Long, Operation> RUNNING = new ConcurrentHashMap<>();

  static {
    // It inherits no thread-local values or class loader from the first caller.
    Thread thread = new Thread(null, Operation::dispatch, "quorate-completions", 0, false);
    thread.setContextClassLoader(null);
    thread.setDaemon(true);
    thread.start();
  }

  private final long number;
  private final CompletableFuture<Void> done = new CompletableFuture<>();
  private final AtomicBoolean ended = new AtomicBoolean();

  private Operation(long number) {
    this.number = number;
  }

  /** Starts the operation whose number a native method returned. */
  public static Operation start(long number) {
    Operation operation = new Operation(number);
    RUNNING.put(number, operation);
    ensureStarted(number);
    return operation;
  }

  /**
   * Completes when the operation has finished or is closed. Dependent stages run on the one thread
   * that completes all operations, so they must neither block nor call the program.
   */
  public CompletableFuture<Void> done() {
    return done;
  }

  /** Takes the result, once. After {@link #close}, fails with {@code cancelled}. */
  public Value take() throws NativeException {
    ended.set(true);
    try {
      return QuorateKt.takeOperation(number);
    } finally {
      complete(number);
    }
  }

  /** Cancels the operation, or releases a result that was not taken. */
  @Override
  public void close() {
    if (!ended.getAndSet(true)) {
      QuorateKt.cancelOperation(number);
      complete(number);
    }
  }

  private static void ensureStarted(long number) {
    if (!QuorateKt.startOperation(number)) {
      complete(number);
    }
  }

  private static void complete(long number) {
    Operation operation = RUNNING.remove(number);
    if (operation != null) {
      operation.done.complete(null);
    }
  }

  private static void dispatch() {
    boolean missed = false;
    while (true) {
      try {
        if (missed) {
          for (long number : RUNNING.keySet()) {
            ensureStarted(number);
          }
          missed = false;
        }
        for (long number : QuorateKt.finishedOperations()) {
          complete(number);
        }
      } catch (OutOfMemoryError e) {
        // Without this thread, every call would wait forever, even after the heap has recovered.
        missed = true;
      }
    }
  }
}
