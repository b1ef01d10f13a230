package io.quorate;

import static io.quorate.testing.TestServer.unique;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Java's values at the boundary to the native library. */
class ArgumentsTest {
  @AutoClose private final QuorateClient client = TestServer.shared().client();
  private final String name = unique("arguments");

  private static void assertInvalid(CompletableFuture<?> future) {
    Throwable failure = assertThrows(CompletionException.class, future::join).getCause();
    assertInstanceOf(InvalidArgumentException.class, failure);
  }

  @Test
  void textAndBytesSurviveUnchanged() {
    String text = name + "\0é\uD83D\uDE00";
    client.put(text, text);
    assertEquals(text, client.get(text).orElseThrow().value().toString());

    byte[] array = {(byte) 0xff, 0};
    Bytes bytes = Bytes.of(array);
    array[0] = 1;
    bytes.toByteArray()[1] = 1;
    client.put(Bytes.of(name), bytes);
    assertArrayEquals(
        new byte[] {(byte) 0xff, 0}, client.get(name).orElseThrow().value().toByteArray());
    assertTrue(bytes.compareTo(Bytes.of("z")) > 0);
  }

  @Test
  void anUnpairedSurrogateIsRejectedNotReplaced() {
    String broken = name + "\uD83D";
    assertInvalid(client.putAsync(broken, ""));
    assertInvalid(client.getAsync(broken));
    assertInvalid(client.lock(broken).acquireAsync());
    assertInvalid(client.queue(name).putAsync(broken));
    assertThrows(InvalidArgumentException.class, QuorateClient.builder().user(broken)::build);
  }

  private static void assertNames(String argument, Executable call) {
    assertEquals(argument, assertThrows(NullPointerException.class, call).getMessage());
  }

  @Test
  void aNullArgumentIsNamed() {
    assertNames("value", () -> client.put(name, (String) null));
    assertNames("key", () -> client.put(null, Bytes.EMPTY));
    assertNames("key", () -> client.get((String) null));
    assertNames("key", () -> client.delete((Bytes) null));
    assertNames("prefix", () -> client.range((String) null));
    assertNames("key", () -> client.watch((String) null));
    assertNames("key", () -> Compare.exists((String) null));
    assertNames("name", () -> client.lock(null));
    assertNames("ttl", () -> client.lock(name).ttl(null));
    assertNames("ttl", () -> client.lease(null));
    assertNames("value", () -> client.queue(name).put((String) null));
    assertNames("value", () -> client.election(name).campaign((Bytes) null));
  }

  @Test
  void extremeDurationsAndTimesDoNotOverflow() {
    Duration forever = ChronoUnit.FOREVER.getDuration();
    client.lock(name).timeout(forever).acquire().close();
    assertInvalid(client.lock(name).timeout(forever.negated()).acquireAsync());
    assertInvalid(client.leaseAsync(Duration.ofSeconds(-1)));
    assertInvalid(client.semaphore(name, -1).acquireAsync());
    assertInvalid(client.once(name, Instant.MIN).acquireAsync());
    assertInvalid(client.once(name, Instant.MAX).acquireAsync());
    try (EventStream<WatchBatch> watch = client.watch(name)) {
      assertThrows(InvalidArgumentException.class, () -> watch.next(Duration.ofNanos(-1)));
      assertThrows(QuorateTimeoutException.class, () -> watch.next(Duration.ZERO));
    }
  }

  @Test
  void balancerSettingsTakeNumbersAndDurations() {
    ClientBuilder builder = TestServer.shared().builder();
    builder.balancer("panic_threshold", 0.3).balancer("slow_start_window_ms", Duration.ofHours(3));
    builder.build().close();
    assertThrows(
        InvalidArgumentException.class, builder.balancer("panic_threshold", Double.NaN)::build);
  }

  @Test
  void aFullSemaphoreConflictsWithTryAcquire() {
    LockRequest semaphore = client.semaphore(name, 1);
    try (LockGuard permit = semaphore.tryAcquire()) {
      assertThrows(ConflictException.class, semaphore::tryAcquire);
    }
    assertThrows(InvalidArgumentException.class, () -> semaphore.shared(true));
  }

  @Test
  void aTransactionCopiesItsOperationsAndLimitsItsDepth() {
    Op.Delete delete = Op.delete(name);
    Op.Txn txn = Op.txn().then(delete);
    delete.prefix(true);
    client.put(name + "/child", "");
    assertEquals(List.of(new DeleteResult(0)), client.execute(txn).results());

    Op.Txn deepest = Stream.iterate(txn, inner -> Op.txn().then(inner)).skip(31).findFirst().get();
    client.execute(deepest);
    assertThrows(InvalidArgumentException.class, () -> Op.txn().then(deepest));
  }

  @Test
  void everyCodeHasItsOwnException() {
    for (ErrorCode code : ErrorCode.values()) {
      QuorateException exception = QuorateException.of(code, "message");
      assertEquals(code, exception.code());
      assertFalse(exception.nextStep().isEmpty());
      if (code != ErrorCode.FORKED) {
        assertNotEquals(QuorateException.class, exception.getClass());
      }
    }
  }
}
