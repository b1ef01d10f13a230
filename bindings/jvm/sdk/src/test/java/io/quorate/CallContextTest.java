package io.quorate;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.Test;

/** The thread-local call context. */
class CallContextTest {
  private final CallContext blue = CallContext.EMPTY.withBaggage("tenant=7").withLane("blue");

  @Test
  void scopesNestAndRestore() {
    try (var outer = blue.attach()) {
      var inner = CallContext.current().withLane(null).attach();
      assertEquals("tenant=7", CallContext.current().baggage());
      inner.close();
      assertEquals(Optional.of("blue"), CallContext.current().lane());
      outer.close();
      inner.close();
      assertSame(CallContext.EMPTY, CallContext.current());
    }
  }

  @Test
  void onlyWrappedTasksCrossThreads() throws Exception {
    var pool = Executors.newSingleThreadExecutor();
    try (var scope = blue.attach()) {
      Callable<CallContext> current = CallContext::current;
      assertSame(blue, pool.submit(blue.wrap(current)).get());
      assertSame(CallContext.EMPTY, pool.submit(current).get());
      pool.submit(() -> assertThrows(IllegalStateException.class, scope::close)).get();
    } finally {
      pool.shutdown();
    }
  }

  @Test
  void aLaneCannotInjectAHeader() {
    String baggage = blue.withLane("a\r\nx: y").withBaggage("b=\r\nz: 1").baggage();
    assertFalse(baggage.contains("\n") || baggage.contains("\r"), baggage);
  }
}
