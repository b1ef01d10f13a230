package io.quorate.spring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import io.quorate.Schedule;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.context.SmartLifecycle;

/**
 * Runs the schedules of the {@link RunOnce} methods while the application runs.
 *
 * <p>A job is added while its bean is created, and that bean may be the one that defines the
 * client. A lookup by type could need the client then, so none happens before the start.
 */
final class RunOnceJobs implements SmartLifecycle {
  static final String BEAN = "quorateRunOnceJobs";

  private static final Logger LOG = LoggerFactory.getLogger(RunOnceJobs.class);

  private final Supplier<QuorateClient> client;
  private final Supplier<String> service;
  private final List<Job> jobs = new ArrayList<>();
  private final List<Runner> runners = new ArrayList<>();
  private volatile boolean running;

  /** {@code schedule} gets the name with the service's before it. */
  record Job(
      Object bean,
      String name,
      BiFunction<QuorateClient, String, Schedule> schedule,
      Duration initialDelay,
      Runnable method) {}

  /** An interrupt of the thread stops the job, and lets a run in progress end. */
  private record Runner(Job job, Thread thread, CompletableFuture<Void> ended) {}

  RunOnceJobs(Supplier<QuorateClient> client, Supplier<String> service) {
    this.client = client;
    this.service = service;
  }

  /** The job starts with the application, or at once for a bean that is created later. */
  synchronized void add(Job job) {
    if (jobs.stream().anyMatch(other -> other.name.equals(job.name))) {
      throw new IllegalArgumentException(
          "two jobs are named " + job.name + "; give each its own name");
    }
    if (running) {
      start(job);
    }
    jobs.add(job);
  }

  synchronized boolean hasJobsOf(Object bean) {
    return jobs.stream().anyMatch(job -> job.bean == bean);
  }

  synchronized void removeJobsOf(Object bean) {
    jobs.removeIf(job -> job.bean == bean);
    runners.stream()
        .filter(runner -> runner.job.bean == bean)
        .forEach(runner -> runner.thread.interrupt());
  }

  /** An invalid schedule fails the application's start, before any job has started. */
  @Override
  public synchronized void start() {
    jobs.forEach(this::schedule);
    running = true;
    jobs.forEach(this::start);
  }

  @Override
  public void stop() {
    stopAll().join();
  }

  /** Spring waits for the runs in progress, at most its timeout for a phase of the shutdown. */
  @Override
  public void stop(Runnable stopped) {
    stopAll().thenRun(stopped);
  }

  @Override
  public boolean isRunning() {
    return running;
  }

  private Schedule schedule(Job job) {
    return job.schedule.apply(client.get(), service.get() + "/" + job.name).validate();
  }

  private void start(Job job) {
    Schedule schedule = schedule(job);
    var ended = new CompletableFuture<Void>();
    var thread = new Thread(() -> run(job, schedule, ended), "quorate-schedule");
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

  private static void run(Job job, Schedule schedule, CompletableFuture<Void> ended) {
    try {
      NANOSECONDS.sleep(NANOSECONDS.convert(job.initialDelay));
      schedule.run(run -> job.method.run());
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
