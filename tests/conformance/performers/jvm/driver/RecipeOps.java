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
import java.util.Locale;
import io.quorate.ItemState;
import io.quorate.NewItem;
import java.util.stream.IntStream;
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
    // Kotlin returns null where Java has an empty Optional.
    Object result = c.call(queueOf(c), "put", c.bytes("value"), options);
    Object id = result instanceof Optional<?> optional ? optional.orElse(null) : result;
    return new Fields().set("added", id != null).set("id", id == null ? "" : id);
  }

  static Fields enqueueAll(Command c) {
    var numbers = IntStream.range(0, c.optional("count", INT).orElseThrow());
    List<?> ids = c.call(queueOf(c), "putAll", numbers.mapToObj(n -> new NewItem("" + n)).toList());
    return new Fields().set("count", ids.size());
  }

  static void rejectClaim(Command c) {
    c.call(c.named("holding", Claim.class), "reject", c.text("last_error"));
  }

  static void postponeClaim(Command c) {
    c.call(c.named("holding", Claim.class), "postpone", c.optional("delay_ms", MILLIS).orElseThrow());
  }

  static Fields listQueues(Command c) {
    List<String> names = c.call(c.client(), "queues", c.text("prefix"));
    return new Fields().set("count", names.size());
  }

  static Fields queueItems(Command c) {
    var state = ItemState.valueOf(c.text("state").toUpperCase(Locale.ROOT));
    List<QueueItem> items = c.call(queueOf(c), "items", state, 100);
    var fields = new Fields().set("items", items.size());
    if (items.isEmpty()) {
      return fields;
    }
    QueueItem first = items.get(0);
    return fields.set("id", first.id()).set("has_holder", first.holder().isPresent()).set("is_delayed", first.dueIn().isPresent());
  }

  static Fields retryItem(Command c) {
    return new Fields().set("found", c.call(queueOf(c), "retry", c.text("id")));
  }

  static Fields removeItem(Command c) {
    return new Fields().set("found", c.call(queueOf(c), "remove", c.text("id")));
  }

  static void pauseQueue(Command c) {
    c.call(queueOf(c), "pause");
  }

  static void resumeQueue(Command c) {
    c.call(queueOf(c), "resume");
  }

  static Fields claim(Command c) {
    Claim claim = c.call(queueOf(c), "claim", c.timeout());
    var item = new QueueItem(claim.value(), claim.name(), claim.priority(), claim.deliveries(), claim.lastError(), claim.id(), claim.traceparent(), Optional.empty(), Optional.empty(), Optional.empty());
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
        .set("open", status.open())
        .set("paused", status.paused());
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
