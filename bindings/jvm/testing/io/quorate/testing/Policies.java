package io.quorate.testing;

import io.quorate.Policy;
import io.quorate.QuorateClient;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** Applies traffic policies on the shared server. */
public final class Policies {
  private Policies() {}

  /** Returns when the policy, YAML without its {@code service}, is in force at the client. */
  public static void apply(QuorateClient client, String service, String yaml) {
    long before = revision(client, service);
    try {
      Path file = Files.createTempFile("policy", ".yaml");
      try {
        Files.writeString(file, "service: " + service + "\n" + yaml);
        TestServer.shared().cli("policy", "apply", file.toString(), "--request-timeout=60s");
      } finally {
        Files.delete(file);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    TestServer.eventually(() -> revision(client, service) > before);
  }

  private static long revision(QuorateClient client, String service) {
    return client.policy(service).map(Policy::revision).orElse(0L);
  }
}
