package io.quorate.spring;

import static io.quorate.testing.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.quorate.InstanceStatus;
import io.quorate.Op;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import io.quorate.testing.TestServer;
import jakarta.validation.constraints.Max;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.context.config.ConfigDataEnvironmentPostProcessor;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.convert.converter.Converter;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.validation.annotation.Validated;

/** Imported configuration, health, and a start during an outage. */
class ConfigTest {
  private final String name = TestServer.unique("configured");

  @ConfigurationProperties("pool")
  public static class Pool {
    private volatile int size;

    public int getSize() {
      return size;
    }

    public void setSize(int size) {
      this.size = size;
    }
  }

  /** Spring binds a record only at the start. */
  @Validated
  @ConfigurationProperties("limits")
  record Limits(@Max(10) int retries, Level level) {}

  record Level(int number) {}

  static final class LevelConverter implements Converter<String, Level> {
    @Override
    public Level convert(String stars) {
      return new Level(stars.length());
    }
  }

  @EnableAutoConfiguration
  @EnableConfigurationProperties({Pool.class, Limits.class})
  static class Configured {
    @Bean
    @ConfigurationPropertiesBinding
    static LevelConverter levels() {
      return new LevelConverter();
    }

    @Bean
    @RefreshScope
    Supplier<String> greeting(@Value("${greeting:none}") String greeting) {
      return () -> greeting;
    }
  }

  @Test
  void appliesChangesAndUndoesThoseThatDoNotBind() {
    try (QuorateClient client = TestServer.shared().client()) {
      client.put(name + "/pool/size", "4");
      try (var application =
          Applications.builder(Configured.class, WebApplicationType.NONE, name)
              .run("--spring.config.import=quorate:" + name)) {
        Pool pool = application.getBean(Pool.class);
        Supplier<?> greeting = application.getBean("greeting", Supplier.class);
        assertEquals(4, pool.getSize());
        assertEquals("none", greeting.get());

        write(client, "8", "hello");
        eventually(() -> greeting.get().equals("hello"));
        assertEquals(8, pool.getSize());

        write(client, "many", "hi");
        eventually(() -> configuration(application).equals("rejected"));
        assertEquals(8, pool.getSize());
        assertEquals("hello", application.getEnvironment().getProperty("greeting"));

        client.put(name + "/added", "with a rejected value");
        assertEquals(Set.of(), application.getBean(ContextRefresher.class).refresh());
        assertEquals(8, pool.getSize());
        assertEquals("hello", greeting.get());
        assertNull(application.getEnvironment().getProperty("added"));

        client.execute(Op.delete(name + "/").prefix(true));
        eventually(
            () -> greeting.get().equals("none") && configuration(application).equals("live"));
        // The Spring Cloud of Boot 3.5 does not reset a bean's property when it is removed.
        assertEquals(SpringBootVersion.getVersion().startsWith("3.") ? 8 : 0, pool.getSize());

        application.getBean(ContextRefresher.class).refresh();
        write(client, "16", "again");
        eventually(() -> pool.getSize() == 16);
        eventually(() -> health(application).getStatus().equals(Status.UP));
      }
    }
  }

  @Test
  void importsADocumentAndReportsAVersionThatDoesNotBind(@TempDir Path directory)
      throws IOException {
    TestServer server = TestServer.shared();
    String document = name + ".yaml";
    String file = directory.resolve(document).toString();
    Files.writeString(Path.of(file), "pool: {size: 4}\npaths: {/a: [x]}");
    server.cli("config", "publish", file);
    try (var application =
        Applications.builder(Configured.class, WebApplicationType.NONE, name)
            .run("--spring.config.import=quorate-document:" + document)) {
      Pool pool = application.getBean(Pool.class);
      assertEquals(4, pool.getSize());
      assertEquals("x", application.getEnvironment().getProperty("paths./a[0]"));

      Files.writeString(Path.of(file), "pool: {size: 8}");
      server.cli("config", "publish", file);
      eventually(() -> pool.getSize() == 8 && configuration(application).equals("live"));

      Files.writeString(Path.of(file), "pool: {size: many}");
      server.cli("config", "publish", file);
      eventually(() -> server.cli("config", "status", document).contains("property pool.size"));
      assertEquals(8, pool.getSize());
    }
  }

  @Test
  void readsTheSectionsOfItsProfilesAtTheStartAfterAChangeAndFromTheCache(@TempDir Path directory)
      throws IOException {
    String sections =
        """
        pool.size: 1
        myQuota: {"[10.0.0.1]": 5, "[a.[b]]": 6}
        ---
        spring.config.activate: {on-profile: prod & eu & audit, on-cloud-platform: kubernetes}
        pool.size: %s
        ---
        spring.config.activate.on-profile: default
        pool.size: 2
        """;
    String location = "quorate-document:" + name + ".yaml";
    Supplier<ConfigurableApplicationContext> start =
        () ->
            Applications.builder(Configured.class, WebApplicationType.NONE, name)
                .run(
                    "--spring.config.import=" + location,
                    "--quorate.cache-dir=" + directory.resolve("cache"),
                    "--spring.profiles.active=prod",
                    "--spring.profiles.group.prod=eu",
                    "--spring.profiles.include=audit",
                    "--spring.main.cloud-platform=kubernetes");
    publish(directory, sections.formatted("4"));
    try (var application = start.get()) {
      Pool pool = application.getBean(Pool.class);
      var environment = application.getEnvironment();
      assertEquals(4, pool.getSize());
      assertEquals(
          "5 5 6",
          environment.resolvePlaceholders(
              "${myQuota[10.0.0.1]} ${myQuota.[10.0.0.1]} ${myQuota[a.[b]]}"));
      assertTrue(environment.getPropertySources().contains(location));

      publish(directory, sections.formatted("8"));
      eventually(() -> pool.getSize() == 8 && configuration(application).equals("live"));
      publish(directory, sections.formatted("many"));
      eventually(() -> configuration(application).equals("rejected"));
      assertEquals(Set.of(), application.getBean(ContextRefresher.class).refresh());
    }
    try (var application = start.get()) {
      assertEquals(8, application.getBean(Pool.class).getSize());
    }
  }

  @Test
  void choosesTheProfilesToName(@TempDir Path directory) throws IOException {
    publish(
        directory,
        """
        section: none
        ---
        {spring.config.activate.on-profile: default, section: default}
        ---
        {spring.config.activate.on-profile: a & b, section: both}
        """);
    String location = "quorate-document:" + name + ".yaml";
    assertEquals("default", section(location));
    assertEquals("both", section(location, "spring.profiles.default=a,b"));
    assertEquals("none", section(location, "spring.profiles.default="));
    assertEquals("both", section(location + "?profiles=a,b", "spring.profiles.active=c"));
    String lenient = "spring.profiles.validate=false";
    assertEquals("both", section(location, lenient, "spring.profiles.active=a,x (y),\u00e9?,b"));
  }

  /** Loads an import without starting an application. */
  private static String section(String location, String... settings) {
    Map<String, Object> properties = new HashMap<>();
    properties.put("quorate.endpoints", TestServer.shared().address());
    properties.put("quorate.request-timeout", "60s");
    properties.put("spring.config.import[0]", location);
    for (String setting : settings) {
      String[] parts = setting.split("=", 2);
      properties.put(parts[0], parts[1]);
    }
    var environment = new StandardEnvironment();
    environment.getPropertySources().addFirst(new MapPropertySource("test", properties));
    ConfigDataEnvironmentPostProcessor.applyTo(environment);
    return environment.getProperty("section");
  }

  private void publish(Path directory, String yaml) throws IOException {
    Path file = Files.writeString(directory.resolve(name + ".yaml"), yaml);
    TestServer.shared().cli("config", "publish", file.toString());
  }

  @Test
  void startsWithTheLastValuesThatBound(@TempDir Path cache) {
    Supplier<ConfigurableApplicationContext> start =
        () ->
            Applications.builder(Configured.class, WebApplicationType.NONE, name)
                .run("--spring.config.import=quorate:" + name, "--quorate.cache-dir=" + cache);
    try (QuorateClient client = TestServer.shared().client()) {
      write(client, "4", "hello");
      client.put(name + "/limits/level", "***");
      try (var application = start.get()) {
        eventually(() -> configuration(application).equals("live"));
        client.put(name + "/limits/retries", "11");
        eventually(() -> configuration(application).equals("rejected"));
      }

      client.put(name + "/limits/retries", "2");
      write(client, "many", "hi");
      try (var application = start.get()) {
        Pool pool = application.getBean(Pool.class);
        assertEquals(4, pool.getSize());
        assertEquals(new Limits(0, new Level(3)), application.getBean(Limits.class));
        assertEquals("hello", application.getEnvironment().getProperty("greeting"));
        eventually(() -> configuration(application).equals("rejected"));
        write(client, "8", "hi");
        eventually(() -> pool.getSize() == 8);
      }
    }
  }

  @Test
  void startsDuringAnOutageAndCatchesUp() throws IOException {
    try (Gate gate = new Gate(TestServer.shared().address());
        QuorateClient client = TestServer.shared().client()) {
      client.put(name + "/pool/size", "4");
      String[] outage = {
        "--quorate.endpoints=" + gate.address(),
        "--quorate.request-timeout=500ms",
        "--quorate.registration.port=8080"
      };
      var required =
          Applications.builder(Configured.class, WebApplicationType.NONE, name)
              .properties("spring.config.import=quorate:" + name, "logging.level.root=off");
      assertThrows(QuorateException.class, () -> required.run(outage));

      try (var application =
          Applications.builder(Configured.class, WebApplicationType.NONE, name)
              .properties("spring.config.import=optional:quorate:" + name)
              .run(outage)) {
        assertEquals(Status.UNKNOWN, health(application).getStatus());
        assertEquals("unavailable", configuration(application));

        gate.open();
        eventually(() -> application.getBean(Pool.class).getSize() == 4);
        eventually(
            () ->
                client.discover(name).instances().stream()
                    .anyMatch(one -> one.status() == InstanceStatus.UP));
      }
    }
  }

  private void write(QuorateClient client, String size, String greeting) {
    client.execute(
        Op.txn().then(Op.put(name + "/pool/size", size), Op.put(name + "/greeting", greeting)));
  }

  private static Health health(ConfigurableApplicationContext application) {
    return application.getBean("quorateHealthIndicator", HealthIndicator.class).health();
  }

  private Object configuration(ConfigurableApplicationContext application) {
    var states = (Map<?, ?>) health(application).getDetails().get("configuration");
    return states.get(states.containsKey(name) ? name : "quorate-document:" + name + ".yaml");
  }
}
