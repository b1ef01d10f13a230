package io.quorate;

import static io.quorate.testing.TestServer.eventually;
import static io.quorate.testing.TestServer.unique;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.testing.TestServer;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Registrations under garbage collection and interrupts, and health checks that misbehave. */
class RegistrationTest {
  private final QuorateClient client = TestServer.shared().client();
  private final String service = unique("shop");

  @AfterEach
  void close() {
    client.close();
  }

  @Test
  void aRegistrationSurvivesGarbageCollection() {
    var registration = new WeakReference<>(client.register(service, "127.0.0.1:8080"));
    eventually(
        () -> {
          System.gc();
          return registration.get() == null;
        });
    try (Registration later = client.register(service, "127.0.0.1:8081")) {
      later.update(new InstanceUpdate().weight(7));
      eventually(() -> instances().stream().anyMatch(instance -> instance.weight() == 7));
      assertEquals(2, instances().size());
    }
  }

  @Test
  void anInterruptedThreadStillDeregisters() {
    try (Registration registration = client.register(service, "127.0.0.1:8080")) {
      eventually(() -> instances().size() == 1);
      Thread.currentThread().interrupt();
    }
    assertTrue(Thread.interrupted());
    eventually(() -> instances().isEmpty());
  }

  @Test
  void checksGoOnAfterAnError() {
    var healthy = new AtomicBoolean();
    client
        .register(service, "127.0.0.1:8080")
        .check(
            () -> {
              if (healthy.get()) {
                return true;
              }
              throw new AssertionError("expected by the test");
            },
            Duration.ofMillis(100));
    eventually(() -> instances().stream().anyMatch(one -> one.status() == InstanceStatus.DOWN));
    healthy.set(true);
    eventually(() -> instances().get(0).status() == InstanceStatus.UP);
  }

  @Test
  void checksThatHangDelayNoFuture() throws InterruptedException {
    // More than there are threads that complete futures.
    int count = 70;
    var started = new CountDownLatch(count);
    var finish = new CountDownLatch(1);
    try {
      for (int number = 0; number < count; number++) {
        client
            .register(service, "127.0.0.1:" + (8_000 + number))
            .check(
                () -> {
                  started.countDown();
                  finish.await();
                  return true;
                });
      }
      started.await();
      client.connectedAsync().join();
    } finally {
      finish.countDown();
    }
  }

  private List<Instance> instances() {
    return client.discover(service).instances();
  }
}
