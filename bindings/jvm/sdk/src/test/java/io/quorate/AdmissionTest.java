package io.quorate;

import static io.quorate.testing.TestServer.unique;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Admissions across JNI, in the blocking and the asynchronous form. */
class AdmissionTest {
  @Test
  void closingTwiceFreesOneSlot(@TempDir Path directory) throws IOException {
    String service = unique("shop");
    String policy = "{service: " + service + ", limits: [{name: busy, concurrency: 1}]}";
    Path file = Files.writeString(directory.resolve("policy.yaml"), policy);
    TestServer.shared().cli("policy", "apply", file.toString());
    try (QuorateClient client = TestServer.shared().client()) {
      var call = new Call().method("GET").path("/\0\ud800");
      Admission first = client.admitAsync(service, call).join();
      first.close();
      try (Admission second = client.admit(service, call)) {
        first.close();
        CompletableFuture<Admission> third = client.admitAsync(service, call);
        assertTrue(third.isDone());
        var refusal = assertThrows(CompletionException.class, third::join);
        assertInstanceOf(ResourceExhaustedException.class, refusal.getCause());
      }
      client.admit(service, call).close();
    }
  }
}
