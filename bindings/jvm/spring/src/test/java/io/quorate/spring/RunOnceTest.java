package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.QuorateClient;
import io.quorate.testing.TestServer;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import reactor.core.publisher.Mono;

/** Scheduled methods that run on one of several replicas. */
class RunOnceTest {
  private final String service = TestServer.unique("jobs");

  @ImportAutoConfiguration(QuorateAutoConfiguration.class)
  @EnableScheduling
  static class Scheduling {}

  static class Reports {
    final AtomicInteger once = new AtomicInteger();
    final AtomicInteger everywhere = new AtomicInteger();

    /** The client comes from the class that has the jobs, as in a small application. */
    @Bean
    QuorateClient client() {
      return TestServer.shared().client();
    }

    @RunOnce
    @Scheduled(fixedRateString = "${rate:200}")
    void rate() {
      once.incrementAndGet();
    }

    @Scheduled(fixedRate = 200)
    void refresh() {
      everywhere.incrementAndGet();
    }

    @RunOnce(name = "${name:nightly}", ttl = "20s")
    @Scheduled(cron = "${cron:0 30 2 * * *}", zone = "${zone:Asia/Tokyo}")
    @Scheduled(fixedDelayString = "PT2H")
    void twice() {}

    @RunOnce
    @Scheduled(cron = "-")
    void disabled() {}
  }

  @Test
  void replicasShareTheTimesOfAMethod() {
    int calls;
    try (var first = start(Reports.class);
        var second = start(Reports.class)) {
      List<Reports> replicas = List.of(first.getBean(Reports.class), second.getBean(Reports.class));
      eventually(() -> replicas.stream().allMatch(replica -> replica.everywhere.get() > 5));
      first.close();
      int before = replicas.get(1).once.get();
      eventually(() -> replicas.get(1).once.get() > before + 1);
      second.close();
      calls = replicas.stream().mapToInt(replica -> replica.once.get()).sum();
    }
    String runs =
        TestServer.shared()
            .cli("schedule", "status", service + "/Reports.rate", "--runs=1000", "--output=json");
    assertEquals(calls, Pattern.compile("succeeded").matcher(runs).results().count(), runs);
    assertTrue(
        status("nightly").matches("(?s).*0 30 2 \\* \\* \\*.*Asia/Tokyo.*"), status("nightly"));
    assertTrue(status("nightly-2").contains("every 2h"), status("nightly-2"));
  }

  static class Slow {
    final AtomicInteger starts = new AtomicInteger();
    final CountDownLatch end = new CountDownLatch(1);

    @RunOnce
    @Scheduled(fixedDelay = 100)
    void work() throws InterruptedException {
      starts.incrementAndGet();
      end.await();
    }
  }

  @Test
  void aShutdownWaitsForTheRunInProgress() {
    try (var application = start(Slow.class)) {
      Slow slow = application.getBean(Slow.class);
      Jobs jobs = application.getBean(Jobs.class);
      eventually(() -> slow.starts.get() == 1);
      var closed = CompletableFuture.runAsync(application::close);
      eventually(() -> !jobs.isRunning());
      assertFalse(closed.isDone());
      slow.end.countDown();
      closed.join();
      assertTrue(status("Slow.work").contains("succeeded"), status("Slow.work"));
    }
  }

  static class Hanging {
    final AtomicInteger interrupts = new AtomicInteger();

    @RunOnce(maxHold = "1s")
    @Scheduled(fixedRate = 100)
    void work() {
      try {
        new CountDownLatch(1 - interrupts.get()).await();
      } catch (InterruptedException lost) {
        interrupts.incrementAndGet();
      }
    }
  }

  @Test
  void aRunThatHangsIsInterrupted() {
    try (var application = start(Hanging.class)) {
      eventually(() -> application.getBean(Hanging.class).interrupts.get() == 1);
    }
  }

  static class Reactive {
    @RunOnce
    @Scheduled(fixedRate = 1000)
    Mono<Void> work() {
      return Mono.empty();
    }
  }

  static class OneTime {
    @RunOnce
    @Scheduled(initialDelay = 1000)
    void work() {}
  }

  @Test
  void aJobThatCannotRunOnceFailsTheStart() {
    assertFails("make it a blocking method", Reactive.class);
    assertFails("needs cron, fixedRate or fixedDelay", OneTime.class);
    assertFails("two jobs are named", Reports.class, "name=Reports.rate");
    assertFails("not between 100 ms", Reports.class, "rate=10");
  }

  @Test
  void aCronExpressionHasTheTimesThatSpringGivesIt() {
    List<String> expressions =
        List.of(
            "0 0 12 13 * FRI",
            "0 0 12 1-7 * mon",
            "0 0 12 ? * 0",
            "0 0 12 * * 7",
            "0 0 12 29 * */2",
            "0 0 12 29 * 2/3",
            "0 0 12 29 * SUN-TUE",
            "0 0 12 29 * SAT,SUN",
            "0 0 12 ? 11 5L",
            "0 0 12 ? 11 THUL",
            "0 0 12 ? 11 FRI#2",
            "0 0 12 L 2 ?",
            "0 0 12 1W 5 *",
            "0 0 12 LW 7 *",
            "0 0 12 */10 */5 *",
            "5/20 7/30 3/9 9 DEC *",
            "@weekly",
            "@yearly",
            "@annually",
            "@monthly",
            "@midnight");
    ZoneId zone = ZoneId.of("GMT+08:00");
    try (QuorateClient client = TestServer.shared().client()) {
      for (String expression : expressions) {
        String name = "cron-" + expressions.indexOf(expression);
        long before = next(expression, zone);
        var schedule = client.schedule(service + "/" + name, SpringCron.translate(expression));
        var running =
            schedule
                .zone(SpringCron.zoneName(zone))
                .validate()
                .runAsync(run -> CompletableFuture.completedFuture(null));
        Pattern next = Pattern.compile("\"next_at_ms\":\\s*(\\d+)");
        String path = "/v1/jobs?prefix=" + schedule.name();
        eventually(() -> next.matcher(TestServer.shared().get(path)).find());
        Matcher found = next.matcher(TestServer.shared().get(path));
        assertTrue(found.find());
        long actual = Long.parseLong(found.group(1));
        assertTrue(actual == before || actual == next(expression, zone), expression);
        schedule.stop();
        running.join();
      }
    }
  }

  private static long next(String expression, ZoneId zone) {
    return CronExpression.parse(expression)
        .next(ZonedDateTime.now(zone))
        .toInstant()
        .toEpochMilli();
  }

  private void assertFails(String message, Class<?> jobs, String... properties) {
    var failure = assertThrows(RuntimeException.class, () -> start(jobs, properties).close());
    String cause = NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
    assertTrue(cause.contains(message), cause);
  }

  private ConfigurableApplicationContext start(Class<?> jobs, String... properties) {
    return Applications.builder(Scheduling.class, WebApplicationType.NONE, service)
        .sources(jobs)
        .properties(properties)
        .run();
  }

  private String status(String job) {
    return TestServer.shared().cli("schedule", "status", service + "/" + job, "--output=json");
  }
}
