package io.quorate;

import static io.quorate.testing.TestServer.TIMEOUT;
import static io.quorate.testing.TestServer.eventually;
import static io.quorate.testing.TestServer.unique;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.internal.Operation;
import io.quorate.testing.TestServer;
import java.lang.ref.Reference;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Function;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Interrupts and cancelled futures, also at the moment of a grant. */
class CancellationTest {
  /** Longer than any test, so that a leaked lock cannot expire unnoticed. */
  private static final Duration TTL = Duration.ofHours(1);

  @AutoClose private final QuorateClient client = TestServer.shared().client();
  private final String name = unique("cancel");

  /** A call in flight. Its result is empty if the cancellation won. */
  private record Attempt<T>(Runnable cancel, CompletableFuture<Optional<T>> result) {}

  enum Way {
    INTERRUPT,
    CANCEL,
    OR_TIMEOUT;

    <T> Attempt<T> start(Pending<T> call) {
      CompletableFuture<T> future = this == INTERRUPT ? new CompletableFuture<>() : call.future();
      Runnable cancel =
          switch (this) {
            case INTERRUPT -> block(call, future)::interrupt;
            case CANCEL -> () -> future.cancel(true);
            case OR_TIMEOUT -> () -> future.orTimeout(0, NANOSECONDS);
          };
      return new Attempt<>(cancel, future.handle(this::outcome));
    }

    private <T> Optional<T> outcome(T value, Throwable failure) {
      if (failure != null) {
        Class<?> expected =
            switch (this) {
              case INTERRUPT -> CancelledException.class;
              case CANCEL -> CancellationException.class;
              case OR_TIMEOUT -> TimeoutException.class;
            };
        assertInstanceOf(expected, failure);
      }
      return Optional.ofNullable(value);
    }

    private static <T> Thread block(Pending<T> call, CompletableFuture<T> result) {
      Thread thread =
          new Thread(
              () -> {
                try {
                  result.complete(call.await());
                } catch (QuorateException e) {
                  result.completeExceptionally(e);
                }
              });
      thread.start();
      return thread;
    }
  }

  /**
   * Cancels later after each round that the cancellation won, and earlier after each that the grant
   * won, so the rounds gather around the moment of the grant on a machine of any speed.
   */
  private void raceWithGrant(Function<Runnable, Boolean> round) {
    client.connected();
    long before = System.nanoTime();
    client.put("probe/" + name, "");
    long delay = System.nanoTime() - before;
    int granted = 0;
    int cancelled = 0;
    while (granted < 5 || cancelled < 5) {
      long pause = delay;
      if (round.apply(() -> LockSupport.parkNanos(pause))) {
        granted++;
        delay = delay * 3 / 4;
      } else {
        cancelled++;
        delay = delay * 4 / 3 + 1000;
      }
    }
  }

  private long contenders() {
    return client.range(name + "/").count();
  }

  private LockRequest lock() {
    return client.lock(name).ttl(TTL);
  }

  @ParameterizedTest
  @EnumSource
  void cancellingAsTheLockIsGrantedLeaksNothing(Way way) {
    raceWithGrant(
        pause -> {
          LockGuard holder = lock().acquire();
          Attempt<LockGuard> waiter = way.start(lock().acquireOp());
          eventually(() -> contenders() == 2);
          long lease =
              client.range(name + "/").kvs().stream()
                  .filter(kv -> !kv.key().equals(holder.key()))
                  .findAny()
                  .orElseThrow()
                  .lease();

          CompletableFuture<Void> unlocked = holder.unlockAsync();
          pause.run();
          waiter.cancel().run();
          unlocked.join();

          Optional<LockGuard> guard = waiter.result().join();
          guard.ifPresent(held -> held.put("written/" + name, "the guard is valid"));
          guard.ifPresent(LockGuard::unlock);
          eventually(() -> contenders() == 0 && client.leaseTimeToLive(lease).isEmpty());
          return guard.isPresent();
        });
  }

  @ParameterizedTest
  @EnumSource
  void aCancellationDuringTheHandOverLosesToTheGrant(Way way) {
    CompletableFuture<Void> taken = new CompletableFuture<>();
    CompletableFuture<Void> resume = new CompletableFuture<>();
    Attempt<LockGuard> waiter =
        way.start(
            lock()
                .acquireOp()
                .map(
                    guard -> {
                      taken.complete(null);
                      resume.join();
                      return guard;
                    }));
    taken.join();
    Thread canceller = new Thread(waiter.cancel());
    canceller.start();
    // A future's cancellation waits for the hand-over, on this thread or on the JDK's timer.
    eventually(
        () ->
            way == Way.INTERRUPT
                ? !canceller.isAlive()
                : waiter.result().isDone() || isCancelling());
    resume.complete(null);

    waiter.result().join().orElseThrow().unlock();
    assertEquals(0, contenders());
  }

  private static boolean isCancelling() {
    return Thread.getAllStackTraces().values().stream()
        .anyMatch(stack -> stack.length > 0 && stack[0].getMethodName().equals("abandon"));
  }

  @Test
  void aGrantThatIsNeverTakenIsReleasedWithoutGarbageCollection() {
    Operation granted = lock().acquireOp().start();
    granted.done().join();
    assertEquals(1, contenders());
    granted.close();
    eventually(() -> contenders() == 0);
    Reference.reachabilityFence(granted);
  }

  @Test
  void aClaimThatIsCancelledAsItArrivesDoesNotCountAsADelivery() {
    WorkQueue queue = client.queue(name, new QueueOptions().ttl(TTL).maxDeliveries(1));
    queue.put("item");
    try (Operation granted = queue.claimOp(null).start()) {
      granted.done().join();
    }
    try (Claim claim = queue.claim(TIMEOUT)) {
      assertEquals(1, claim.deliveries());
    }
  }

  @ParameterizedTest
  @EnumSource
  void cancellingAReadAsTheEventArrivesLosesNoEvent(Way way) {
    long start = client.put(name, "").revision() + 1;
    try (EventStream<WatchBatch> watch =
        client.watch(name, new WatchOptions().startRevision(start))) {
      raceWithGrant(
          pause -> {
            Attempt<Optional<WatchBatch>> read = way.start(watch.nextOp());
            CompletableFuture<PutResult> put = client.putAsync(name, "");
            pause.run();
            read.cancel().run();

            Optional<Optional<WatchBatch>> early = read.result().join();
            WatchBatch batch = early.orElseGet(() -> watch.next(TIMEOUT)).orElseThrow();
            assertEquals(put.join().revision(), batch.events().get(0).kv().modRevision());
            return early.isPresent();
          });
    }
  }

  @Test
  void anInterruptedThreadStartsNothingButStillReleases() {
    try (LockGuard guard = lock().acquire()) {
      Thread.currentThread().interrupt();
      assertThrows(CancelledException.class, () -> client.put(name, "never written"));
    } finally {
      assertTrue(Thread.interrupted());
    }
    assertEquals(0, client.range(name).count());
  }

  @Test
  void cancellingRunAsyncLeavesTheRunToItsJob() {
    Once once = client.once(name, Instant.now()).ttl(TTL);
    CompletableFuture<Run> started = new CompletableFuture<>();
    CompletableFuture<Void> job = new CompletableFuture<>();
    CompletableFuture<Boolean> ran =
        once.runAsync(
            run -> {
              started.complete(run);
              return job;
            });
    Run run = started.join();
    assertTrue(ran.cancel(true));
    run.put("written/" + name, "still held");
    job.complete(null);
    assertFalse(once.run(second -> {}));
  }

  @Test
  void aJobThatFailsReleasesItsRunAndKeepsItsException() {
    Once once = client.once(name, Instant.now()).ttl(TTL).timeout(Duration.ZERO);
    assertThrows(
        TimeoutException.class,
        () ->
            once.run(
                run -> {
                  throw new TimeoutException();
                }));
    CompletableFuture<Boolean> failed =
        once.runAsync(
            run -> {
              throw new IllegalStateException();
            });
    assertInstanceOf(
        IllegalStateException.class,
        assertThrows(CompletionException.class, failed::join).getCause());
    AtomicBoolean ran = new AtomicBoolean();
    assertTrue(once.run(run -> ran.set(true)) && ran.get());
  }
}
