package io.quorate.spring;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.ExecutorService;
import java.util.concurrent.ThreadFactory;

/** The starter's background threads, which never keep the JVM alive. */
record DaemonThreads(String name) implements ThreadFactory {
  private static final long STOP_TIMEOUT_SECONDS = 5;

  @Override
  public Thread newThread(Runnable task) {
    Thread thread = new Thread(null, task, name, 0, false);
    thread.setDaemon(true);
    return thread;
  }

  /** Interrupts the tasks, which cancels their calls to the SDK, and waits for them. */
  static void stop(ExecutorService executor) {
    executor.shutdownNow();
    try {
      executor.awaitTermination(STOP_TIMEOUT_SECONDS, SECONDS);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }
}
