package io.quorate;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.jspecify.annotations.Nullable;

/**
 * The threads of one blocking {@code run}: one for each job in progress. No job runs on the calling
 * thread, whose interrupt means "stop in order" and must not be taken for a lost guard.
 */
final class JobThreads<G extends Guard> implements JobLoop.Starter<G>, AutoCloseable {
  /** A job that blocks its thread. */
  interface Job<G> {
    void run(G guard) throws Exception;
  }

  private final Job<G> job;
  private final ExecutorService threads;
  private final CallContext context = CallContext.current();

  JobThreads(Job<G> job) {
    this.job = job;
    ClassLoader loader = Thread.currentThread().getContextClassLoader();
    threads =
        Executors.newCachedThreadPool(
            task -> {
              var thread = new Thread(task, "quorate-job");
              thread.setContextClassLoader(loader);
              thread.setDaemon(true);
              return thread;
            });
  }

  @Override
  public CompletionStage<?> start(G guard, CompletionStage<?> lost) {
    var interruptible = new Interruptible();
    var ended = new CompletableFuture<Void>();
    threads.execute(
        () -> {
          try (interruptible;
              CallContext.Scope scope = context.attach()) {
            lost.thenRun(interruptible.open()::interrupt);
            job.run(guard);
          } catch (Throwable failure) {
            ended.completeExceptionally(failure);
            return;
          }
          ended.complete(null);
        });
    return ended;
  }

  @Override
  public void close() {
    threads.shutdown();
  }

  /** The time in which a job may be interrupted. Afterwards its thread serves other jobs. */
  private static final class Interruptible implements AutoCloseable {
    private @Nullable Thread thread;

    synchronized Interruptible open() {
      thread = Thread.currentThread();
      return this;
    }

    synchronized void interrupt() {
      if (thread != null) {
        thread.interrupt();
      }
    }

    @Override
    public synchronized void close() {
      thread = null;
      Thread.interrupted();
    }
  }
}
