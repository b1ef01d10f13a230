package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.INT;
import static driver.Arguments.MILLIS;
import static driver.Arguments.TEXTS;

import io.quorate.Bytes;
import io.quorate.Election;
import io.quorate.Guard;
import io.quorate.HoldLimits;
import io.quorate.Partitions;
import io.quorate.QueueOptions;
import io.quorate.Schedule;
import io.quorate.WorkQueue;
import io.quorate.WorkerOptions;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

/** The {@code run} of each recipe, with a job that follows a script. */
final class ScriptOps {
  private static final Map<String, Run> RUNS = new ConcurrentHashMap<>();

  private static final class Run {
    final CompletableFuture<Void> stopped = new CompletableFuture<>();
    int calls;
    Bytes key = Bytes.of("");

    synchronized String begin(Guard guard, List<String> script) {
      key = guard.key();
      return script.get(Math.min(++calls, script.size()) - 1);
    }
  }

  static Fields runJobs(Command c) {
    Run run = runNamed(c.boundName());
    List<String> script = c.required("script", TEXTS);
    // A join ignores the interrupt that signals a loss.
    Consumer<Guard> work =
        guard -> {
          String act = run.begin(guard, script);
          if (act.startsWith("late")) {
            guard.waitLostAsync().join();
          }
          switch (act) {
            case "fail", "late_fail" -> throw new ArithmeticException("the job failed");
            case "panic" -> throw new AssertionError("12345");
            case "hang" -> (c.form == Form.KOTLIN ? run.stopped : new CompletableFuture<>()).join();
            default -> {}
          }
        };
    try {
      runRecipe(c, work, run.stopped);
    } catch (RuntimeException error) {
      if (error instanceof ArithmeticException || error.getCause() instanceof AssertionError) {
        return new Fields().set("failed", true);
      }
      throw error;
    }
    return new Fields();
  }

  private static void runRecipe(Command c, Consumer<Guard> work, CompletableFuture<?> stopped) {
    String name = c.text("name");
    int lanes = c.optional("lanes", INT).orElse(1);
    var ttl = c.optional("ttl_ms", MILLIS);
    var limits = new HoldLimits();
    c.optional("max_hold_ms", MILLIS).ifPresent(limits::maxHold);
    switch (c.text("recipe")) {
      case "queue" -> {
        var options = new QueueOptions().limits(limits);
        ttl.ifPresent(options::ttl);
        WorkQueue queue = c.client().queue(name, options);
        stopped.thenRun(queue::stop);
        Object job = JobOps.job(c, work, (WorkQueue.Job) work::accept);
        c.call(queue, "runWorker", new WorkerOptions().concurrency(lanes), job);
      }
      case "schedule" -> {
        Schedule schedule = c.client().schedule(name, "1s").limits(limits);
        ttl.ifPresent(schedule::ttl);
        stopped.thenRun(schedule::stop);
        c.call(schedule, "run", JobOps.job(c, work, (Schedule.Job) work::accept));
      }
      case "partitions" -> {
        Partitions group = c.client().partitions(name).count(lanes).limits(limits);
        ttl.ifPresent(group::ttl);
        stopped.thenRun(group::stop);
        c.call(group, "run", JobOps.job(c, work, (Partitions.Job) work::accept));
      }
      case "election" -> {
        Election election = c.client().election(name).limits(limits);
        ttl.ifPresent(election::ttl);
        stopped.thenRun(election::cancel);
        Election.Job<RuntimeException> blocking = work::accept;
        c.call(election, "runAsLeader", "", JobOps.job(c, work, blocking));
      }
      default -> throw new DriverException("performer:malformed", "recipe");
    }
  }

  static Fields jobs(Command c) {
    Run run = runNamed(c.text("run"));
    if (c.optional("stop", FLAG).orElse(false)) {
      run.stopped.complete(null);
    }
    synchronized (run) {
      return new Fields().set("calls", run.calls).set("key", run.key);
    }
  }

  private static Run runNamed(String name) {
    return RUNS.computeIfAbsent(name, absent -> new Run());
  }
}
