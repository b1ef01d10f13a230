package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.Claim;
import io.quorate.QuorateClient;
import io.quorate.WorkQueue;
import io.quorate.testing.TestServer;
import java.io.IOException;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.cache.CacheManager;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.cache.support.NoOpCacheManager;
import org.springframework.cloud.autoconfigure.RefreshAutoConfiguration;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** Queue workers, and all kinds of jobs through a refresh. */
class JobsTest {
  private final String name = TestServer.unique("jobs");

  @ImportAutoConfiguration({QuorateAutoConfiguration.class, RefreshAutoConfiguration.class})
  @EnableScheduling
  @EnableCaching
  static class Base {
    @Bean
    CacheManager caches() {
      return new NoOpCacheManager();
    }

    @Bean
    Seen seen() {
      return new Seen(ConcurrentHashMap.newKeySet());
    }
  }

  record Seen(Set<String> calls) {}

  @RefreshScope
  static class Refreshed {
    private final Set<String> calls;

    @Value("${batch}")
    private int batch;

    Refreshed(Seen seen) {
      calls = seen.calls();
    }

    @RunOnce
    @Scheduled(fixedRate = 100)
    void once() {
      calls.add("once " + batch);
    }

    @Scheduled(fixedRate = 100)
    @Scheduled(fixedRateString = "${rate:1000}")
    void everywhere() {
      calls.add("everywhere " + batch);
    }

    /** Gives the bean a proxy, as a transaction would. */
    @Cacheable("none")
    public int cached() {
      return batch;
    }

    @QueueWorker("${spring.application.name}-queue")
    void work(String item) {
      calls.add(item + " " + batch);
    }
  }

  @Test
  void jobsGoOnWithTheNewValuesAfterARefresh() {
    try (QuorateClient client = TestServer.shared().client()) {
      client.put(name + "-config/batch", "1");
      try (var application =
          start(Refreshed.class, "spring.config.import=quorate:" + name + "-config")) {
        Set<String> calls = application.getBean(Seen.class).calls();
        for (int batch = 1; batch <= 3; batch++) {
          String suffix = " " + batch;
          client.put(name + "-config/batch", "" + batch);
          eventually(() -> calls.containsAll(Set.of("once" + suffix, "everywhere" + suffix)));
          client.queue(name + "-queue").put("item");
          eventually(() -> calls.contains("item" + suffix));
        }
        // The bean fails after its first task is scheduled.
        client.put(name + "-config/rate", "never");
        ConfigRefresher refresher = application.getBean(ConfigRefresher.class);
        eventually(() -> refresher.states().containsValue("rejected"));
        assertEquals(2, application.getBean(RunOnceProcessor.class).getScheduledTasks().size());
      }
    }
  }

  static class Slow {
    final CountDownLatch started = new CountDownLatch(2);
    final CountDownLatch end = new CountDownLatch(1);

    @QueueWorker(value = "${spring.application.name}", concurrency = "2")
    void work(Claim claim) throws InterruptedException {
      started.countDown();
      end.await();
    }
  }

  @Test
  void aShutdownFinishesTheItemsInProgress() throws InterruptedException {
    try (QuorateClient client = TestServer.shared().client();
        var application = start(Slow.class)) {
      WorkQueue queue = client.queue(name);
      queue.put("a");
      queue.put("b");
      Slow slow = application.getBean(Slow.class);
      Jobs jobs = application.getBean(Jobs.class);
      slow.started.await();
      var closed = CompletableFuture.runAsync(application::close);
      eventually(() -> !jobs.isRunning());
      assertFalse(closed.isDone());
      slow.end.countDown();
      closed.join();
      assertEquals(0, queue.status().ready() + queue.status().claimed() + queue.status().delayed());
    }
  }

  static class Failing {
    @QueueWorker(value = "${spring.application.name}-queue", maxDeliveries = "1")
    void work(byte[] item) throws IOException {
      throw new IOException("no disk for " + item.length);
    }

    @RunOnce
    @Scheduled(fixedRate = 100)
    void report() throws IOException {
      throw new IOException("no printer");
    }
  }

  @Test
  void aCheckedExceptionKeepsItsMessage() {
    try (QuorateClient client = TestServer.shared().client();
        var application = start(Failing.class)) {
      WorkQueue queue = client.queue(name + "-queue");
      queue.put("abc");
      eventually(() -> queue.deadLetters().toString().contains("IOException: no disk for 3"));
      String jobs = "/v1/jobs?prefix=" + name + "/Failing.report";
      eventually(() -> TestServer.shared().get(jobs).contains("IOException: no printer"));
    }
  }

  static class Mistaken {
    @QueueWorker("queue")
    void work(int item) {}
  }

  @Test
  void aWorkerThatCannotTakeItemsFailsTheStart() {
    var failure = assertThrows(RuntimeException.class, () -> start(Mistaken.class).close());
    String cause = NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
    assertTrue(cause.contains("one parameter"), cause);
  }

  private ConfigurableApplicationContext start(Class<?> jobs, String... properties) {
    return Applications.builder(Base.class, WebApplicationType.NONE, name)
        .sources(jobs)
        .properties(properties)
        .run();
  }
}
