package io.quorate.internal;

import static io.quorate.testing.TestServer.unique;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.lang.ref.Reference;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The native boundary, in states that the public API reaches only through a race. */
class NativeTest {
  private static final long TIMEOUT = TestServer.TIMEOUT.toNanos();
  private static final byte[] VALUE = {1};
  private static RawClient client;

  @BeforeAll
  static void open() throws Exception {
    NativeLibrary.load();
    List<String> endpoints = List.of(TestServer.shared().address());
    Map<String, String> none = Map.of();
    // The end of slow start would change the choice of a pick.
    Map<String, String> balancer = Map.of("slow_start_window_ms", "0");
    client =
        new RawClient(
            new RawOptions(
                endpoints, List.of(), none, TIMEOUT, null, false, false, false, balancer, none,
                Map.of()));
  }

  @AfterAll
  static void close() throws Exception {
    run(client.shutdown());
  }

  @Test
  void aLockThatIsGrantedButNotTakenIsReleased() throws Exception {
    String name = unique("lock");
    Operation granted = finished(client.lock(name, false, null, null));
    assertEquals("conflict", failure(() -> run(client.tryLock(name, false, null))).getCode());
    granted.close();
    assertEquals("cancelled", failure(granted::take).getCode());
    run(((Value.Guard) run(client.lock(name, false, null, TIMEOUT))).getGuard().release());
  }

  @Test
  void aClaimThatIsNotTakenIsNoDelivery() throws Exception {
    RawQueue queue = client.queue(unique("queue"), null, null, null, null, false);
    run(queue.putAll(List.of(new RawNewItem(VALUE, null, null, null, null)), ""));
    finished(queue.claim(TIMEOUT)).close();
    Value.Guard claim = (Value.Guard) run(queue.claim(TIMEOUT));
    assertEquals(1, claim.getItem().getDeliveries());
    run(claim.getGuard().finish(null));
  }

  @Test
  void anItemThatIsNotTakenIsReadAgainWithoutWaiting() throws Exception {
    byte[] key = unique("key").getBytes(UTF_8);
    Value.Put put = (Value.Put) run(client.execute(new RawOp.Put(key, VALUE, 0, false)));
    RawStream watch = client.watch(key, false, put.getRevision(), false);
    finished(watch.next()).close();

    Operation again = Operation.start(watch.next());
    assertTrue(again.done().isDone());
    assertArrayEquals(VALUE, ((Value.Batch) again.take()).getEvents().get(0).getKv().getValue());

    Operation waiting = Operation.start(watch.next());
    assertFalse(waiting.done().isDone());
    watch.stop();
    waiting.done().get();
    assertTrue(waiting.take() instanceof Value.Empty);
  }

  @Test
  void aChoiceIsTheSameOnEveryThreadAndATicketIsRedeemedOnce() throws Exception {
    String name = unique("service");
    Value first = register(name, "a");
    Value second = register(name, "b");
    RawService service = client.service(name);
    TestServer.eventually(
        () -> service.view() != null && service.view().getInstances().size() == 2);

    long a = pickWithout(service, "b");
    long b = pickWithout(service, "a");
    long elsewhere = CompletableFuture.supplyAsync(() -> pickWithout(service, "b")).get();
    assertEquals("a", QuorateKt.describePick(elsewhere).getInstance().getId());
    assertEquals(Jni.choice(a), Jni.choice(elsewhere));
    assertNotEquals(Jni.choice(a), Jni.choice(b));

    for (long ticket : new long[] {elsewhere, elsewhere, b, 0, -1, Long.MIN_VALUE}) {
      Jni.report(ticket, 0, -1, -1);
      assertEquals(0, Jni.choice(ticket));
    }
    assertNotEquals(0, Jni.choice(a));
    Reference.reachabilityFence(List.of(first, second));
  }

  @Test
  void aStaleTargetOrAMalformedCallIsAnError() throws Exception {
    RawService service = client.service(unique("service"));
    long number = service.number();
    RawFailure none = failure(() -> Jni.pick(number, null));
    assertEquals(QuorateKt.failure("no_endpoints", none.getMessage()), none);
    byte[] truncated = {1, 0, 0, 0, 9, 'G'};
    assertEquals("invalid_argument", failure(() -> Jni.pick(number, truncated)).getCode());
    service.close();
    assertEquals("closed", failure(() -> Jni.pick(number, null)).getCode());
  }

  @Test
  void textCrossesJniUnchanged() {
    String lane = "a\0\uD83D\uDE00,b=c";
    assertEquals(lane, Jni.laneOf(Jni.mergeBaggage(Jni.withLane("", lane), "user=1")));
    assertNull(Jni.laneOf("user=1"));
  }

  @Test
  void anOutcomeCarriesItsDelay() {
    assertEquals(0, Jni.httpOutcome(200, null));
    assertEquals(2_000_000_000L, (Jni.httpOutcome(429, "2") >> 8) - 1);
    assertTrue(Jni.grpcOutcome(8, null, Long.toString(Long.MAX_VALUE)) >> 8 > 0);
  }

  private static Value register(String service, String id) throws Exception {
    RawInstance instance = new RawInstance(id + ":80", id, 100, "", "", Map.of(), "up", TIMEOUT, 0);
    return run(client.register(service, instance));
  }

  private static long pickWithout(RawService service, String id) {
    try {
      return Jni.pick(
          service.number(), new CallBytes().path("/".repeat(300)).exclude(id).toArray());
    } catch (NativeException e) {
      throw new AssertionError(e);
    } finally {
      Reference.reachabilityFence(service);
    }
  }

  private static Operation finished(long number) throws Exception {
    Operation operation = Operation.start(number);
    operation.done().get();
    return operation;
  }

  private static Value run(long number) throws Exception {
    return finished(number).take();
  }

  private static RawFailure failure(Executable call) {
    return assertThrows(NativeException.Failed.class, call).getFailure();
  }
}
