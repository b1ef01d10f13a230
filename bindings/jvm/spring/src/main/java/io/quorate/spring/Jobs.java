package io.quorate.spring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import java.lang.reflect.UndeclaredThrowableException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.context.SmartLifecycle;

/**
 * Runs the {@link RunOnce} and {@link QueueWorker} methods while the application runs.
 *
 * <p>A job is added while its bean is created, and that bean may be the one that defines the
 * client. A lookup by type could need the client then, so none happens before the start.
 */
final class Jobs implements SmartLifecycle {
  static final String BEAN = "quorateJobs";

  private static final Logger LOG = LoggerFactory.getLogger(Jobs.class);

  private final Supplier<QuorateClient> client;
  private final Supplier<String> service;
  private final List<Job> jobs = new ArrayList<>();
  private final List<Runner> runners = new ArrayList<>();

  /** Each job's first start, as {@link System#nanoTime}. A refresh repeats no initial delay. */
  private final Map<String, Long> starts = new HashMap<>();

  private volatile boolean running;

  /** {@code loop} checks the job's settings for a client and a service, and returns its loop. */
  record Job(
      Object bean,
      String name,
      BiFunction<QuorateClient, String, Runnable> loop,
      Duration initialDelay) {
    /** A job has its bean's proxy, but Spring destroys the proxy's target. */
    boolean isOf(Object other) {
      return bean == other || AopProxyUtils.getSingletonTarget(bean) == other;
    }
  }

  /** An interrupt of the thread stops the job, and lets the work in progress end. */
  private record Runner(Job job, Thread thread, CompletableFuture<Void> ended) {}

  Jobs(Supplier<QuorateClient> client, Supplier<String> service) {
    this.client = client;
    this.service = service;
  }

  /** Calls a job's method, and throws what that has thrown. Spring wraps a checked exception. */
  static void call(Runnable method) throws Exception {
    try {
      method.run();
    } catch (UndeclaredThrowableException wrapped) {
      throw wrapped.getCause() instanceof Exception checked ? checked : wrapped;
    }
  }

  /** The job starts with the application, or at once for a bean that is created later. */
  synchronized void add(Job job) {
    for (Job other : List.copyOf(jobs)) {
      if (other.name.equals(job.name)) {
        // A refresh can create a bean's successor before it destroys the bean.
        if (!running || other.bean == job.bean || other.bean.getClass() != job.bean.getClass()) {
          throw new IllegalArgumentException(
              "two jobs are named " + job.name + "; give each its own name");
        }
        removeJobsOf(other.bean);
      }
    }
    if (running) {
      start(job, loop(job));
    }
    jobs.add(job);
  }

  synchronized boolean hasJobsOf(Object bean) {
    return jobs.stream().anyMatch(job -> job.isOf(bean));
  }

  synchronized void removeJobsOf(Object bean) {
    jobs.removeIf(job -> job.isOf(bean));
    runners.stream()
        .filter(runner -> runner.job.isOf(bean))
        .forEach(runner -> runner.thread.interrupt());
  }

  /** An invalid job fails the application's start, before any job has started. */
  @Override
  public synchronized void start() {
    jobs.forEach(this::loop);
    running = true;
    jobs.forEach(job -> start(job, loop(job)));
  }

  @Override
  public void stop() {
    stopAll().join();
  }

  /** Spring waits for the work in progress, at most its timeout for a phase of the shutdown. */
  @Override
  public void stop(Runnable stopped) {
    stopAll().thenRun(stopped);
  }

  @Override
  public boolean isRunning() {
    return running;
  }

  private Runnable loop(Job job) {
    return job.loop.apply(client.get(), service.get());
  }

  private void start(Job job, Runnable loop) {
    long now = System.nanoTime();
    long age = now - starts.computeIfAbsent(job.name, name -> now);
    Duration delay = job.initialDelay.minusNanos(age);
    var ended = new CompletableFuture<Void>();
    var thread = new Thread(() -> run(job, delay, loop, ended), "quorate-jobs");
    // As with Spring's scheduler, a job keeps an application without a web server alive.
    thread.setDaemon(false);
    thread.start();
    runners.removeIf(runner -> runner.ended.isDone());
    runners.add(new Runner(job, thread, ended));
  }

  private synchronized CompletableFuture<Void> stopAll() {
    running = false;
    runners.forEach(runner -> runner.thread.interrupt());
    return CompletableFuture.allOf(
        runners.stream().map(Runner::ended).toArray(CompletableFuture<?>[]::new));
  }

  private static void run(Job job, Duration delay, Runnable loop, CompletableFuture<Void> ended) {
    try {
      NANOSECONDS.sleep(NANOSECONDS.convert(delay));
      loop.run();
    } catch (InterruptedException stopped) {
      LOG.debug("the job {} was stopped during its initial delay", job.name);
    } catch (QuorateException failure) {
      if (!Thread.currentThread().isInterrupted()) {
        LOG.error("the job {} no longer runs here: {}", job.name, failure.getMessage());
      }
    } finally {
      ended.complete(null);
    }
  }
}
