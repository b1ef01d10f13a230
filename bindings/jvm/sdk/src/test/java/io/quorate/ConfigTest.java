package io.quorate;

import static io.quorate.testing.TestServer.eventually;
import static io.quorate.testing.TestServer.unique;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.quorate.testing.TestServer;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** The threads and failures of a configuration's validator. */
class ConfigTest {
  private final QuorateClient client = TestServer.shared().client();
  private final String prefix = unique("config") + "/";

  /** A validator on another thread would wait for this class to be initialized. */
  private static final class Settings {
    static final QuorateClient CLIENT = TestServer.shared().client();
    static final Config CONFIG = CLIENT.config(unique("empty")).validator(snapshot -> true).open();
  }

  @AfterEach
  void close() {
    client.close();
  }

  @Test
  void opensInAStaticInitializer() {
    try (QuorateClient own = Settings.CLIENT) {
      assertEquals(Map.of(), Settings.CONFIG.snapshot().values());
    }
  }

  @Test
  void updatesGoOnAfterAValidatorsError() {
    client.put(prefix + "limit", "1");
    ConfigRequest.Validator validator =
        snapshot -> {
          if (snapshot.getString("limit").orElseThrow().equals("bad")) {
            throw new AssertionError("half a pair: \ud800");
          }
          return true;
        };
    try (Config config = client.config(prefix).validator(validator).openAsync().join();
        EventStream<ConfigSnapshot> changes = config.changes()) {
      changes.next();
      client.put(prefix + "limit", "bad");
      eventually(() -> config.rejection().isPresent());
      assertEquals(
          "java.lang.AssertionError: half a pair: ?", config.rejection().orElseThrow().message());
      assertEquals(Optional.of("1"), config.getString("limit"));

      client.put(prefix + "limit", "secret");
      assertFalse(changes.next().orElseThrow().toString().contains("secret"));
      assertEquals(Optional.of("secret"), config.getString("limit"));
    }
  }

  @Test
  void anAsynchronousValidatorDoesNotBlockTheCaller() {
    var verdict = new CompletableFuture<Boolean>();
    var opening = client.config(prefix).validator(snapshot -> verdict.get()).openAsync();
    verdict.complete(false);
    var failure = assertThrows(CompletionException.class, opening::join);
    assertInstanceOf(FailedPreconditionException.class, failure.getCause());
  }
}
