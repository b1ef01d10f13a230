package io.quorate;

import static io.quorate.testing.TestServer.eventually;
import static io.quorate.testing.TestServer.unique;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.lang.ref.WeakReference;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** Threads, garbage collection, closing and exit. */
class LifecycleTest {
  private static final Duration TTL = Duration.ofHours(1);

  @AutoClose private final QuorateClient client = TestServer.shared().client();
  private final String name = unique("lifecycle");

  private static Throwable failureOf(CompletableFuture<?> future) {
    return assertThrows(CompletionException.class, future::join).getCause();
  }

  private static void collect(WeakReference<?> reference) {
    eventually(
        () -> {
          System.gc();
          return reference.refersTo(null);
        });
  }

  @Test
  void garbageCollectionFreesOnlyWhatWasClosed() {
    LockGuard guard = client.lock(name).acquire();
    WeakReference<Object> held = new WeakReference<>(guard.raw);
    WeakReference<Object> wrapper = new WeakReference<>(guard);
    guard = null;
    collect(wrapper);
    assertFalse(held.refersTo(null));

    QuorateClient other = TestServer.shared().builder().closeOnExit(false).build();
    WeakReference<QuorateClient> open = new WeakReference<>(other);
    Lease lease = other.lease(TTL);
    lease.close();
    WeakReference<Object> released = new WeakReference<>(lease.raw);
    lease = null;
    other = null;
    collect(released);
    open.get().close();
    collect(open);
  }

  @Test
  void closingAGuardReportsItsLossOnce() {
    LockGuard guard = client.lock(name).acquire();
    client.delete(guard.key());
    assertTrue(guard.waitLost());
    assertThrows(LockLostException.class, guard::close);
    guard.close();
  }

  @Test
  void closingAClaimReleasesItUnlessItWasAcknowledged() {
    WorkQueue queue = client.queue(name);
    queue.put("item");
    queue.claim().close();
    try (Claim claim = queue.claim()) {
      assertEquals(2, claim.deliveries());
      claim.ack();
    }
    assertEquals(new QueueStatus(0, 0, 0, 0, true, 0, false), queue.status());
  }

  @Test
  void closingTheClientEndsEveryWait() {
    LockGuard guard = client.lock(name).acquire();
    CompletableFuture<LockGuard> blocked =
        CompletableFuture.supplyAsync(client.lock(name)::acquire);
    eventually(() -> client.range(name + "/").count() == 2);
    CompletableFuture<Optional<WatchBatch>> event = client.watch(name).nextAsync();
    assertEquals(ConnectionState.CONNECTED, client.connectionState());
    client.close();

    assertEquals(ConnectionState.CLOSED, client.connectionState());
    assertInstanceOf(ClosedException.class, failureOf(blocked));
    assertEquals(Optional.empty(), event.join());
    assertInstanceOf(ClosedException.class, failureOf(client.getAsync(name)));
    assertThrows(LockLostException.class, guard::close);
  }

  @Test
  void closingLeavesTheReleaseToTheProgram() {
    QuorateClient closed = TestServer.shared().client();
    LockGuard guard = closed.lock(name).ttl(TTL).acquire();
    closed.close();
    assertTrue(guard.isLost());
    assertEquals(1, client.range(name + "/").count());
    assertThrows(LockLostException.class, guard::close);
    eventually(() -> client.range(name + "/").count() == 0);
  }

  @Test
  void waitingFuturesHoldNoThreads() {
    LockGuard guard = client.lock(name).acquire();
    int threads = Thread.activeCount();
    List<CompletableFuture<Boolean>> waits =
        Stream.generate(guard::waitLostAsync).limit(1000).toList();
    assertTrue(Thread.activeCount() < threads + 100);
    guard.unlock();
    waits.forEach(wait -> assertFalse(wait.join()));
  }

  @Test
  void aCallbackMayBlockOnTheClient() {
    LockGuard holder = client.lock(name).acquire();
    CompletableFuture<String> thread =
        client
            .lock(name)
            .acquireAsync()
            .thenApply(
                guard -> {
                  guard.put("written/" + name, "");
                  guard.unlockAsync().join();
                  return Thread.currentThread().getName();
                });
    holder.unlock();
    eventually(thread::isDone); // A thread that joins may run the callback itself.
    assertTrue(thread.join().startsWith("quorate-async"), thread.join());
  }

  @Test
  void streamsEndWhenTheirConsumerStops() {
    WatchOptions replay = new WatchOptions().startRevision(client.put(name, "a").revision());
    client.put(name, "b");
    try (Stream<WatchBatch> batches = client.watch(name, replay).stream()) {
      assertEquals("a", batches.findFirst().orElseThrow().events().get(0).kv().value().toString());
    }

    List<String> seen = new CopyOnWriteArrayList<>();
    EventStream<WatchBatch> watch = client.watch(name, replay);
    CompletableFuture<Void> reading =
        watch.forEachAsync(
            batch -> batch.events().forEach(event -> seen.add(event.kv().value().toString())));
    eventually(() -> seen.size() == 2);
    client.put(name, "c");
    eventually(() -> seen.equals(List.of("a", "b", "c")));
    reading.cancel(true);
    assertFalse(watch.iterator().hasNext());

    watch = client.watch(name, replay);
    CompletableFuture<Void> failed =
        watch.forEachAsync(
            batch -> {
              throw new IllegalStateException();
            });
    assertInstanceOf(IllegalStateException.class, failureOf(failed));
    assertFalse(watch.iterator().hasNext());
  }

  /** Registers, takes a lock, and returns from {@code main} without closing anything. */
  static final class Program {
    public static void main(String[] args) {
      ClientBuilder builder = QuorateClient.builder().endpoints(args[0]).requestTimeout(TTL);
      QuorateClient closed = builder.build();
      closed.register(args[1], "127.0.0.1:1"); // Opens a session, which is logged at debug level.
      closed.lock(args[1]).ttl(TTL).acquire();
      builder.closeOnExit(false).build().register(args[1], "127.0.0.1:2");
    }
  }

  /** Exits while a leader's job runs, as on SIGTERM. */
  static final class Leading {
    public static void main(String[] args) throws InterruptedException {
      QuorateClient client = QuorateClient.builder().endpoints(args[0]).requestTimeout(TTL).build();
      Election.Job<InterruptedException> job =
          leadership -> {
            new Thread(() -> System.exit(0)).start();
            Thread.sleep(TTL.toMillis());
          };
      Thread main = Thread.currentThread();
      Runtime.getRuntime().addShutdownHook(new Thread(() -> eventually(() -> !main.isAlive())));
      client.election(args[1]).ttl(TTL).runAsLeader("a", job);
      System.err.println("the loop has returned");
    }
  }

  /** Has an instance evicted, and a watch ended by its listener. */
  static final class Troubled {
    public static void main(String[] args) {
      ClientBuilder builder = QuorateClient.builder().endpoints(args[0]).requestTimeout(TTL);
      QuorateClient client = builder.build();
      Registration replaced = client.register(args[1], "127.0.0.1:80");
      builder.build().register(args[1], "127.0.0.1:80");
      replaced.waitEvicted();
      EventStream<ServiceEvent> watch = client.watchService(args[1]);
      watch.forEachAsync(event -> Integer.parseInt("typo")).exceptionally(failure -> null).join();
    }
  }

  /** Runs a program to its end, and returns its standard error. */
  private String run(Class<?> main, String option) throws Exception {
    ProcessBuilder builder =
        new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-XX:TieredStopAtLevel=1",
            "--class-path=" + System.getProperty("java.class.path"),
            "-Dquorate.library=" + System.getProperty("quorate.library"),
            option,
            main.getName(),
            TestServer.shared().address(),
            name);
    builder.environment().put("QUORATE_TEST_CLOSE_TIMEOUT_SECONDS", "600");
    Process program = builder.start();
    String log = new String(program.getErrorStream().readAllBytes(), UTF_8);
    assertEquals(0, program.waitFor(), log);
    return log;
  }

  @Test
  void troubleIsVisibleWithoutALoggingProvider() throws Exception {
    String noProvider = "-Dslf4j.provider=org.slf4j.helpers.NOP_FallbackServiceProvider";
    String log = run(Troubled.class, noProvider);
    assertTrue(log.contains("quorate: warning: instance 127.0.0.1:80"), log);
    assertTrue(log.contains("a watch has failed") && log.contains("typo"), log);
  }

  @Test
  void anExitInterruptsAJobAndThenReleasesItsGuard() throws Exception {
    String log = run(Leading.class, "-ea");
    assertTrue(log.contains("the loop has returned"), log);
    eventually(() -> client.election(name).leader().isEmpty());
  }

  @Test
  void theJvmExitsByItselfAndClosesItsClients() throws Exception {
    String log = run(Program.class, "-Dorg.slf4j.simpleLogger.log.io.quorate=debug");
    assertTrue(log.contains("DEBUG io.quorate.engine."), log);
    assertFalse(
        client.discover(name).instances().stream().anyMatch(i -> i.address().endsWith(":1")));
    // Other threads run during an exit, so the lock waits for its TTL.
    assertEquals(1, client.range(name + "/").count());
  }
}
