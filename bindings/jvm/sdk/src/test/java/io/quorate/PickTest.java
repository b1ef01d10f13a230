package io.quorate;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Picks and reports across JNI: threads, exceptions and closed handles. */
class PickTest {
  private final List<Instance> instances =
      IntStream.range(0, 64).mapToObj(number -> Instance.of("[::1]:" + (1_000 + number))).toList();
  private final QuorateClient client =
      QuorateClient.builder()
          .endpoints("127.0.0.1:1")
          // One failure to connect opens an instance's breaker for the rest of the test.
          .balancer("breaker_consecutive_failures", 2)
          .balancer("breaker_backoff_ms", 600_000)
          .balancer("breaker_max_backoff_ms", 600_000)
          .staticInstances("many", instances)
          .staticInstances("two", instances.subList(0, 2))
          .build();

  @AfterEach
  void close() {
    client.close();
  }

  @Test
  void aRetryLoopEndsWhenNoUntriedInstanceIsLeft() {
    client.discover("two");
    Call untried = new Call().exclude(instances.get(0).id()).exclude(instances.get(1).id());
    try (Pick repeat = client.pick("two", untried)) {
      assertFalse(repeat.mayRetry());
    }
    try (Pick other = client.pick("two", new Call().exclude(instances.get(0).id()))) {
      assertTrue(other.mayRetry());
    }
  }

  @Test
  void concurrentPicksEachGetTheInstanceOfTheirKey() throws Exception {
    client.discover("many");
    Service service = client.service("many");
    var expected = new ArrayList<String>();
    for (int key = 0; key < 200; key++) {
      expected.add(service.pick(new Call().hash("user" + key)).run(Pick::id));
    }
    assertTrue(Set.copyOf(expected).size() > 32);
    Callable<List<String>> pickAll =
        () ->
            IntStream.range(0, expected.size())
                .mapToObj(key -> client.pick("many", new Call().hash("user" + key)).run(Pick::id))
                .toList();
    var threads = Executors.newFixedThreadPool(4);
    try {
      for (Future<List<String>> picked :
          threads.invokeAll(List.of(pickAll, pickAll, pickAll, pickAll))) {
        assertEquals(expected, picked.get());
      }
    } finally {
      threads.shutdown();
    }
  }

  @Test
  void onlyTheFirstReportCountsFromAnyThread() {
    client.discover("two");
    Pick refused = client.pick("two");
    assertThrows(
        InvalidArgumentException.class, () -> refused.report(Outcome.OK, Duration.ofNanos(-1)));
    CompletableFuture.runAsync(() -> refused.report(Outcome.CONNECT_FAIL)).join();
    try (Pick other = client.pick("two")) {
      other.report(Outcome.OK);
      other.report(Outcome.CONNECT_FAIL);
    }
    assertAvoided(refused.id());
  }

  @Test
  void runReportsWhatItsCallThrows() {
    client.discover("two");
    var elsewhere = new Call().exclude(client.pick("two").run(Pick::id));
    String refusing = client.pick("two", elsewhere).run(Pick::id);
    assertThrows(
        ConnectException.class,
        () ->
            client
                .pick("two", elsewhere)
                .run(
                    pick -> {
                      throw new ConnectException();
                    }));
    assertAvoided(refusing);
  }

  @Test
  void exceptionsOfTheJdkHaveOutcomes() {
    assertEquals(Outcome.CONNECT_FAIL, Outcome.of(new HttpConnectTimeoutException("")));
    assertEquals(Outcome.TIMEOUT, Outcome.of(new HttpTimeoutException("")));
    assertEquals(
        Outcome.TIMEOUT, Outcome.of(new UncheckedIOException(new SocketTimeoutException())));
    assertEquals(Outcome.CANCELLED, Outcome.of(new InterruptedException()));
    var cycle = new IOException();
    cycle.initCause(new IOException(cycle));
    assertEquals(Outcome.FAIL, Outcome.of(cycle));
  }

  @Test
  void responsesHaveTheOutcomesOfTheCore() {
    assertEquals(new Report(Outcome.OK, Optional.empty()), Report.ofHttp(404, null));
    assertEquals(Outcome.FAIL, Report.ofHttp(500, null).outcome());
    assertEquals(Outcome.TIMEOUT, Report.ofHttp(504, null).outcome());
    assertEquals(Outcome.CANCELLED, Report.ofGrpc(1, null, null).outcome());
    assertEquals(Outcome.OK, Report.ofGrpc(8, "message larger than max", null).outcome());
    assertEquals(
        new Report(Outcome.OVERLOADED, Optional.of(Duration.ofMillis(7))),
        Report.ofGrpc(8, null, "7"));
  }

  @Test
  void aPickOutlivesItsClient() {
    client.discover("two");
    Service service = client.service("two");
    Pick pick = service.pick();
    client.close();
    assertEquals("::1", pick.instance().host());
    assertEquals("[::1]:" + pick.instance().port(), pick.address());
    pick.report(Outcome.OK);
    assertThrows(ClosedException.class, service::pick);
    assertThrows(ClosedException.class, () -> client.pick("two"));
  }

  private void assertAvoided(String id) {
    for (int count = 0; count < 50; count++) {
      assertNotEquals(id, client.pick("two").run(Pick::id));
    }
  }
}
