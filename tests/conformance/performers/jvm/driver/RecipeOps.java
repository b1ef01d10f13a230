package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.INT;
import static driver.Arguments.LONG;
import static driver.Arguments.MILLIS;
import static driver.Arguments.TEXT;

import io.quorate.Barrier;
import io.quorate.Bytes;
import io.quorate.Claim;
import io.quorate.DoubleBarrier;
import io.quorate.ItemOptions;
import io.quorate.Once;
import io.quorate.Participant;
import io.quorate.QueueItem;
import io.quorate.QueueOptions;
import io.quorate.QueueStatus;
import io.quorate.ReleaseOptions;
import io.quorate.Run;
import io.quorate.WorkQueue;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;

/** The ops of queues, barriers and run once. */
final class RecipeOps {
  static void queue(Command c) {
    var options = new QueueOptions();
    c.optional("priority", FLAG).ifPresent(options::priority);
    c.optional("ttl_ms", MILLIS).ifPresent(options::ttl);
    c.optional("max_deliveries", INT).ifPresent(options::maxDeliveries);
    c.optional("opens_at_size", LONG).ifPresent(options::opensAtSize);
    c.optional("opens_on_item", TEXT).ifPresent(options::opensOnItem);
    c.optional("opens_on_release", FLAG).ifPresent(options::opensOnRelease);
    c.bind(c.client().queue(c.text("name"), options));
  }

  private static WorkQueue queueOf(Command c) {
    return c.named("queue", WorkQueue.class);
  }

  static Fields enqueue(Command c) {
    var options = new ItemOptions();
    c.optional("priority", INT).ifPresent(options::priority);
    c.optional("name", TEXT).ifPresent(options::name);
    c.optional("idempotency_key", TEXT).ifPresent(options::idempotencyKey);
    c.optional("delay_ms", MILLIS).ifPresent(options::delay);
    return new Fields().set("added", c.call(queueOf(c), "put", c.bytes("value"), options));
  }

  static Fields claim(Command c) {
    Claim claim = c.call(queueOf(c), "claim", c.timeout());
    var item = new QueueItem(claim.value(), claim.name(), claim.priority(), claim.deliveries(), claim.lastError());
    return Values.item(HoldingOps.acquired(c, claim), item);
  }

  static void ack(Command c) {
    c.call(c.named("holding", Claim.class), "ack");
  }

  static void releaseClaim(Command c) {
    var options = new ReleaseOptions();
    c.optional("delay_ms", MILLIS).ifPresent(options::delay);
    c.optional("last_error", TEXT).ifPresent(options::error);
    c.call(c.named("holding", Claim.class), "release", options);
  }

  static void releaseQueue(Command c) {
    c.call(queueOf(c), "release");
  }

  static Fields queueStatus(Command c) {
    QueueStatus status = c.call(queueOf(c), "status");
    return new Fields()
        .set("ready", status.ready())
        .set("claimed", status.claimed())
        .set("delayed", status.delayed())
        .set("dead", status.dead())
        .set("waiting", status.waiting())
        .set("open", status.open());
  }

  static Fields deadLetters(Command c) {
    List<QueueItem> items =
        c.call(queueOf(c), "deadLetters", c.optional("limit", INT).orElse(null));
    return new Fields()
        .set("items", items.size())
        .numbered("item", items, item -> Values.item(new Fields(), item));
  }

  static Fields requeueDeadLetters(Command c) {
    return new Fields().set("count", c.call(queueOf(c), "requeueDeadLetters"));
  }

  static Fields purgeQueue(Command c) {
    return new Fields().set("count", c.call(queueOf(c), "purge"));
  }

  static void resetQueue(Command c) {
    c.call(queueOf(c), "reset");
  }

  private static Barrier barrierOf(Command c) {
    return c.client().barrier(c.text("name"));
  }

  static Fields holdBarrier(Command c) {
    return HoldingOps.acquired(
        c, c.call(barrierOf(c), "hold", c.optional("ttl_ms", MILLIS).orElse(null)));
  }

  static void setBarrier(Command c) {
    c.call(barrierOf(c), "set");
  }

  static Fields removeBarrier(Command c) {
    return new Fields().set("removed", c.call(barrierOf(c), "remove"));
  }

  static void waitBarrier(Command c) {
    c.call(barrierOf(c), "await", c.timeout());
  }

  static Fields enter(Command c) {
    DoubleBarrier barrier = c.client().doubleBarrier(c.text("name"), c.required("count", INT));
    c.optional("ttl_ms", MILLIS).ifPresent(barrier::ttl);
    c.optional("timeout_ms", MILLIS).ifPresent(barrier::timeout);
    return HoldingOps.acquired(c, c.call(barrier, "enter"));
  }

  static void leave(Command c) {
    c.call(c.named("holding", Participant.class), "leave", c.timeout());
  }

  private static Once onceOf(Command c) {
    Once once =
        c.client().once(c.text("name"), Instant.ofEpochMilli(c.required("scheduled_ms", LONG)));
    c.optional("ttl_ms", MILLIS).ifPresent(once::ttl);
    c.optional("timeout_ms", MILLIS).ifPresent(once::timeout);
    return once;
  }

  static Fields once(Command c) {
    Optional<Run> run = c.callOptional(onceOf(c), "acquire");
    return Fields.orNone(run, acquired -> HoldingOps.acquired(c, acquired));
  }

  static void done(Command c) {
    c.call(c.named("holding", Run.class), "done");
  }

  static Fields runOnce(Command c) {
    Bytes key = c.bytes("key");
    boolean fail = c.optional("fail", FLAG).orElse(false);
    var failure = new DriverException("performer:job", "the job failed");
    Consumer<Run> work =
        run -> {
          run.put(key, Bytes.of("ran"));
          if (fail) {
            throw failure;
          }
        };
    Object job =
        switch (c.form) {
          case BLOCKING -> (Once.Job<RuntimeException>) work::accept;
          case FUTURE ->
              (Function<Run, CompletableFuture<?>>)
                  run -> CompletableFuture.runAsync(() -> work.accept(run));
          case KOTLIN -> Coroutine.suspendLambda(work);
        };
    try {
      return new Fields().set("value", c.call(onceOf(c), "run", job));
    } catch (DriverException error) {
      if (error != failure) {
        throw error;
      }
      return new Fields().set("failed", true);
    }
  }
}
