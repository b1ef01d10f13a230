package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.INT;
import static driver.Arguments.MILLIS;
import static driver.Arguments.TEXT;
import static driver.Arguments.TEXTS;

import io.quorate.Bytes;
import io.quorate.Claim;
import io.quorate.Partition;
import io.quorate.Partitions;
import io.quorate.Schedule;
import io.quorate.ScheduledRun;
import io.quorate.WorkQueue;
import io.quorate.WorkerOptions;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Function;

/** The ops of the loops that run jobs: for a queue, a schedule and partitions. */
final class JobOps {
  static Fields runQueue(Command c) {
    var options = new WorkerOptions();
    c.optional("concurrency", INT).ifPresent(options::concurrency);
    c.optional("retry_delay_ms", MILLIS).ifPresent(options::retryDelay);
    c.optional("max_retry_delay_ms", MILLIS).ifPresent(options::maxRetryDelay);
    WorkQueue queue = c.named("queue", WorkQueue.class);
    var calls = new AtomicInteger();
    Consumer<Claim> work =
        claim -> {
          calls.incrementAndGet();
          if (claim.value().equals(Bytes.of("fail"))) {
            throw new IllegalStateException("the job failed");
          }
          if (claim.value().equals(Bytes.of("stop"))) {
            queue.stop();
          }
        };
    c.call(queue, "runWorker", options, job(c, work, (WorkQueue.Job) work::accept));
    return new Fields().set("calls", calls);
  }

  static Fields runSchedule(Command c) {
    Schedule schedule = c.client().schedule(c.text("name"), c.text("when"));
    c.optional("zone", TEXT).ifPresent(schedule::zone);
    c.optional("grace_ms", MILLIS).ifPresent(schedule::grace);
    c.optional("overlap", FLAG).ifPresent(schedule::overlap);
    c.optional("ttl_ms", MILLIS).ifPresent(schedule::ttl);
    List<Long> times = new CopyOnWriteArrayList<>();
    Consumer<ScheduledRun> work =
        run -> {
          times.add(run.scheduled().toEpochMilli());
          if (times.size() == 1) {
            throw new IllegalStateException("the job failed");
          }
          schedule.stop();
        };
    c.call(schedule, "run", job(c, work, (Schedule.Job) work::accept));
    return new Fields().set("failed_ms", times.get(0)).set("done_ms", times.get(times.size() - 1));
  }

  private static Partitions groupOf(Command c) {
    Partitions group = c.client().partitions(c.text("name"));
    c.optional("count", INT).ifPresent(group::count);
    return group;
  }

  static Fields runPartitions(Command c) {
    Partitions group = groupOf(c);
    c.optional("ttl_ms", MILLIS).ifPresent(group::ttl);
    c.optional("weight", INT).ifPresent(group::weight);
    c.optional("worker", TEXT).ifPresent(group::worker);
    c.optional("grace_ms", MILLIS).ifPresent(group::grace);
    c.optional("handover_timeout_ms", MILLIS).ifPresent(group::handoverTimeout);
    c.optional("service", TEXT).ifPresent(service -> group.register(service, c.text("address")));
    c.bind(group);
    String prefix = c.text("prefix");
    Bytes save = c.bytes("save");
    var calls = new AtomicInteger();
    var saved = new AtomicInteger();
    Consumer<Partition> work =
        partition -> {
          calls.incrementAndGet();
          Object index = partition.index().isPresent() ? partition.index().getAsInt() : "none";
          String checkpoint = partition.checkpoint().map(Bytes::toString).orElse("none");
          partition.put(prefix + partition.name(), index + ":" + checkpoint);
          while (!partition.isStopping()) {
            c.callInJob(partition, "waitStopping");
          }
          c.callInJob(partition, "save", save);
          saved.incrementAndGet();
        };
    c.call(group, "run", job(c, work, (Partitions.Job) work::accept));
    return new Fields().set("calls", calls).set("saved", saved);
  }

  static void stopPartitions(Command c) {
    c.named("run", Partitions.class).stop();
  }

  static void addPartitions(Command c) {
    c.call(groupOf(c), "add", c.required("names", TEXTS));
  }

  static void removePartitions(Command c) {
    c.call(groupOf(c), "remove", c.required("names", TEXTS));
  }

  static Fields partitionOf(Command c) {
    return new Fields().set("value", groupOf(c).partitionOf(c.bytes("key")));
  }

  /** The job in the command's form. It blocks, so the other forms give it a thread. */
  static <G> Object job(Command c, Consumer<G> work, Object blocking) {
    Function<G, CompletableFuture<?>> staged =
        guard -> CompletableFuture.runAsync(() -> work.accept(guard), JobOps::onNewThread);
    return switch (c.form) {
      case BLOCKING -> blocking;
      case FUTURE -> staged;
      case KOTLIN -> Coroutine.awaiting(staged);
    };
  }

  private static void onNewThread(Runnable task) {
    var thread = new Thread(task);
    thread.setDaemon(true);
    thread.start();
  }
}
