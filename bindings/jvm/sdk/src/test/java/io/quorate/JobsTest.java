package io.quorate;

import static io.quorate.testing.TestServer.eventually;
import static io.quorate.testing.TestServer.unique;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.io.IOException;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** Hold limits, and the threads and interrupts of the loops that run jobs. */
class JobsTest {
  private static final Duration TTL = Duration.ofHours(1);
  private static final HoldLimits BRIEF = new HoldLimits().maxHold(Duration.ofMillis(50));

  @AutoClose private final QuorateClient client = TestServer.shared().client();
  private final String name = unique("jobs");

  private static void hang() throws InterruptedException {
    new CountDownLatch(1).await();
  }

  /** Hangs until an interrupt, and then calls {@code stop}. */
  private static void hangThen(Runnable stop) {
    assertThrows(InterruptedException.class, JobsTest::hang);
    stop.run();
  }

  @Test
  void everyKindOfGuardEndsAtItsMaximumHoldTime() {
    WorkQueue queue = client.queue(name, new QueueOptions().limits(BRIEF));
    queue.put("item");
    for (Guard guard :
        List.of(
            client.lock(name + "-lock").limits(BRIEF).acquire(),
            client.lock(name + "-try").limits(BRIEF).tryAcquire(),
            client.semaphore(name + "-permit", 2).limits(BRIEF).acquire(),
            client.semaphore(name + "-try-permit", 2).limits(BRIEF).tryAcquire(),
            client.election(name + "-election").limits(BRIEF).campaign("a"),
            client.once(name, Instant.now()).limits(BRIEF).acquire().orElseThrow(),
            queue.claim())) {
      assertTrue(guard.waitLost(TestServer.TIMEOUT), guard.toString());
    }
  }

  @Test
  void aFailingCheckPassesTheLockOnWithoutItsHolder() {
    var healthy = new AtomicBoolean(true);
    HoldLimits limits = new HoldLimits().check(healthy::get, Duration.ofMillis(10));
    LockGuard hung = client.lock(name).ttl(Duration.ofSeconds(2)).limits(limits).acquire();
    healthy.set(false);
    client.lock(name).acquire().close();
    assertTrue(hung.isLost());
    assertThrows(FailedPreconditionException.class, client.lock(name).limits(limits)::tryAcquire);
  }

  @Test
  void aHealthCheckIsFreedWithItsGuard() {
    Callable<Boolean> healthy = new AtomicBoolean(true)::get;
    WeakReference<Object> check = new WeakReference<>(healthy);
    client.lock(name).limits(new HoldLimits().check(healthy)).acquire().close();
    client
        .election(name)
        .limits(new HoldLimits().check(healthy))
        .runAsLeader("a", leadership -> {});
    healthy = null;
    eventually(
        () -> {
          System.gc();
          return check.refersTo(null);
        });
  }

  @Test
  void aLossInterruptsOnlyTheJobOfThatClaim() {
    WorkQueue queue = client.queue(name);
    queue.put("item");
    List<Boolean> interrupted = new CopyOnWriteArrayList<>();
    queue.runWorker(
        new WorkerOptions().retryDelay(Duration.ZERO),
        claim -> {
          interrupted.add(Thread.currentThread().isInterrupted());
          if (claim.deliveries() > 1) {
            queue.stop();
            return;
          }
          client.deleteAsync(claim.key());
          eventuallyInterrupted();
          throw new IOException();
        });
    assertEquals(List.of(false, false), interrupted);
    assertEquals(new QueueStatus(0, 0, 0, 0, true, 0, false), queue.status());
  }

  /** Returns with the interrupt flag set. */
  private static void eventuallyInterrupted() {
    hangThen(Thread.currentThread()::interrupt);
  }

  @Test
  void aLimitInterruptsAScheduledJobAndThatOfAPartition() {
    Schedule schedule = client.schedule(name, "1s").zone(ZoneOffset.UTC).limits(BRIEF).validate();
    schedule.run(run -> hangThen(schedule::stop));
    Partitions group = client.partitions(name).count(1).limits(BRIEF);
    group.run(partition -> hangThen(group::stop));
    assertThrows(InvalidArgumentException.class, client.schedule(name, "never")::validate);
  }

  @Test
  void anInterruptOfRunFinishesTheItemInHand() {
    WorkQueue queue = client.queue(name);
    queue.put("first");
    queue.put("second");
    Thread caller = Thread.currentThread();
    WorkQueue.Job job =
        claim -> {
          caller.interrupt();
          // The caller has stopped the loop once it waits again.
          eventually(() -> !caller.isInterrupted() && isJoining(caller));
          claim.put(name + "/done", "yes");
        };
    assertThrows(CancelledException.class, () -> queue.runWorker(job));
    assertTrue(Thread.interrupted());
    assertEquals(new QueueStatus(1, 0, 0, 0, true, 0, false), queue.status());
  }

  private static boolean isJoining(Thread thread) {
    return List.of(thread.getStackTrace()).stream()
        .anyMatch(frame -> frame.getMethodName().equals("join"));
  }

  @Test
  void anErrorFailsOnlyItsItem() {
    WorkQueue queue = client.queue(name, new QueueOptions().maxDeliveries(1));
    queue.put("item");
    queue.runWorker(
        claim -> {
          queue.stop();
          throw new AssertionError("half of \ud83d");
        });
    assertEquals(
        Optional.of("java.lang.AssertionError: half of ?"), queue.deadLetters().get(0).lastError());
  }

  @Test
  void aLeaderCampaignsAgainAfterALossAndThrowsItsJobsException() {
    Election election = client.election(name).ttl(TTL);
    var failure = new IOException("the disk is full");
    var terms = new AtomicInteger();
    Election.Job<Exception> job =
        leadership -> {
          if (terms.incrementAndGet() > 1) {
            throw failure;
          }
          client.deleteAsync(leadership.key());
          hang();
        };
    assertSame(failure, assertThrows(IOException.class, () -> election.runAsLeader("a", job)));
    assertEquals(Optional.empty(), election.leader());
  }

  @Test
  void aCancelledLeaderLeadsUntilItsJobHasEnded() {
    Election election = client.election(name).ttl(TTL);
    var led = new AtomicBoolean();
    Election.Job<RuntimeException> job =
        leadership -> {
          election.cancel();
          hangThen(() -> led.set(election.leader().isPresent()));
        };
    assertThrows(CancelledException.class, () -> election.runAsLeader("a", job));
    assertTrue(led.get());
    assertEquals(Optional.empty(), election.leader());
    assertThrows(CancelledException.class, () -> election.runAsLeader("a", job));
  }

  @Test
  void cancellingTheFutureLetsItsJobFinish() {
    WorkQueue queue = client.queue(name);
    queue.put("first");
    queue.put("second");
    var started = new CompletableFuture<Claim>();
    var finished = new CompletableFuture<Void>();
    CompletableFuture<Void> running =
        queue.runWorkerAsync(
            claim -> {
              started.complete(claim);
              return finished;
            });
    Claim claim = started.join();
    running.cancel(true);
    assertFalse(claim.isLost());
    finished.complete(null);
    eventually(() -> queue.status().equals(new QueueStatus(1, 0, 0, 0, true, 0, false)));
  }

  @Test
  void aJobHasTheCallContextOfItsCaller() {
    var lane = new CompletableFuture<Object>();
    try (var scope = CallContext.EMPTY.withLane("blue").attach()) {
      client
          .election(name)
          .runAsLeader("a", leadership -> lane.complete(CallContext.current().lane()));
    }
    assertEquals(Optional.of("blue"), lane.join());
  }
}
