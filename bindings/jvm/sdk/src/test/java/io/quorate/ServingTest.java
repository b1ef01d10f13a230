package io.quorate;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.time.Duration;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** A server's registration and drain. */
class ServingTest {
  private static final String ADDRESS = "shop.invalid:80";

  private final String service = TestServer.unique("serving");

  @Test
  void aDrainDeregistersAndWaitsForCallsToStop() {
    try (QuorateClient client = TestServer.shared().client()) {
      var serving = new Serving(client);
      assertEquals(ADDRESS, serving.register(service, ADDRESS).orElseThrow().address());
      assertThrows(FailedPreconditionException.class, () -> serving.register(service, ADDRESS));
      eventually(() -> !client.discover(service).instances().isEmpty());
      assertFalse(serving.isDraining());

      long beforeCall = System.nanoTime();
      Serving.noteCall();
      var drained = serving.drainAsync();
      assertTrue(serving.isDraining());
      eventually(() -> client.discover(service).instances().isEmpty());
      drained.join();
      assertTrue(System.nanoTime() - beforeCall >= Duration.ofSeconds(1).toNanos());
    }
  }

  @Test
  void aDrainEndsARegistrationThatWaitsForAServer() throws IOException {
    try (Socket refusing = new Socket()) {
      refusing.bind(new InetSocketAddress("127.0.0.1", 0));
      var builder = QuorateClient.builder().endpoints("127.0.0.1:" + refusing.getLocalPort());
      try (QuorateClient client = builder.requestTimeout(Duration.ofMillis(50)).build()) {
        var serving = new Serving(client);
        var registered = serving.registerAsync(service, ADDRESS);
        assertThrows(QuorateException.class, client::connected);
        Thread.currentThread().interrupt();
        serving.drain();
        assertTrue(Thread.interrupted());
        assertEquals(Optional.empty(), registered.join());
      }
    }
  }
}
