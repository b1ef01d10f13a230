package io.quorate.spring.comparison;

import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.core.ResolvableType.forClass;
import static org.springframework.core.ResolvableType.forClassWithGenerics;

import io.quorate.testing.TestServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.context.config.ConfigDataEnvironmentPostProcessor;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.ResolvableType;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.StandardEnvironment;

/**
 * Generated files must give an application the same values through a real server and the starter as
 * through Spring Boot's own loader. {@code make verify-spring} runs this.
 *
 * <p>It leaves out these known differences:
 *
 * <ul>
 *   <li>Unquoted YAML scalars that Spring converts, such as {@code 1.10} and {@code yes}. Quorate
 *       keeps the author's spelling.
 *   <li>Two relaxed spellings of one key, such as {@code max-size} and {@code maxSize}. They are
 *       two keys for the server.
 *   <li>The order of a map's entries. A snapshot is sorted by key.
 *   <li>A map with the key {@code [0]}. The server does not know the bound type, and takes it for a
 *       list.
 *   <li>Keys that Spring keeps but does not bind: conditions, a null over a map, and the items of a
 *       replaced list.
 *   <li>Properties with unescaped characters beyond ASCII. Spring reads ISO 8859-1, Quorate UTF-8.
 *   <li>{@code spring.profiles.active} and {@code spring.config.import} in a document. The starter
 *       ignores them.
 * </ul>
 */
class LoaderComparison {
  private static final int READERS = 3;
  private static final int REPORTED = 3;

  private static final ResolvableType TEXT = forClass(String.class);
  private static final Map<String, ResolvableType> BOUND =
      Map.ofEntries(
          Map.entry("app.name", TEXT),
          Map.entry("app.note", TEXT),
          Map.entry("app.db.host", TEXT),
          Map.entry("app.db.password", TEXT),
          Map.entry("app.db.replicas", listOf(TEXT)),
          Map.entry("app.db.pool", mapOf(TEXT)),
          Map.entry("app.db.by-host", mapOf(TEXT)),
          Map.entry("app.hosts", listOf(TEXT)),
          Map.entry("app.servers", listOf(mapOf(TEXT))),
          Map.entry("app.grid", listOf(listOf(TEXT))),
          Map.entry("app.quota", mapOf(TEXT)),
          Map.entry("app.codes", forClassWithGenerics(Map.class, Integer.class, String.class)),
          Map.entry("app.ports", mapOf(TEXT)),
          Map.entry("app.routes", mapOf(listOf(TEXT))),
          Map.entry("app.tenants", mapOf(mapOf(TEXT))),
          Map.entry("app.levels", mapOf(TEXT)),
          Map.entry("other", TEXT));

  /** As {@code @Value} reads them. A name with a capital letter is found only as it is spelled. */
  private static final List<String> RESOLVED =
      List.of(
          "app.db.pool.max-size",
          "app.db.byHost[db.a]",
          "app.quota[10.0.0.1]",
          "app.quota[a.[b]]",
          "app.codes[404]",
          "app.codes.404",
          "app.ports[80]",
          "app.tenants[a.com][x.y]",
          "app.tenants[a.com].id",
          "app.levels.com",
          "app.levels.com.shop");

  @TempDir private Path directory;

  @Test
  @Timeout(value = 14, unit = TimeUnit.MINUTES)
  void theStarterGivesTheValuesOfSpringsLoader() throws IOException {
    long seed = variable("SEED", new Random().nextInt(1 << 30));
    long cases = variable("SPRING_CASES", 300);
    Path key = Files.writeString(directory.resolve("secrets.key"), "5a".repeat(32));
    System.out.println("SEED=" + seed);
    List<String> failures = new ArrayList<>();
    try (TestServer server = TestServer.start("--secrets-key-file=" + key)) {
      var seeds = new Random(seed);
      for (int number = 0; number < cases; number++) {
        compare("case" + number, new Dice(seeds.nextLong()), server).ifPresent(failures::add);
      }
    }
    String summary = "SEED=%d: %d of %d cases differ".formatted(seed, failures.size(), cases);
    System.out.println(summary);
    assertTrue(
        failures.isEmpty(),
        () ->
            failures.stream()
                .sorted(Comparator.comparing(String::length))
                .limit(REPORTED)
                .collect(Collectors.joining("\n", summary + ". The shortest:\n\n", "")));
  }

  /**
   * Publishes a document after its parents, and describes the first reader that sees a difference.
   */
  private Optional<String> compare(String id, Dice dice, TestServer server) throws IOException {
    boolean isYaml = dice.percent(60);
    var report = new StringBuilder();
    List<String> names = new ArrayList<>();
    List<String> files = new ArrayList<>();
    for (int left = dice.between(0, 3); left >= 0; left--) {
      String name =
          id + (left > 0 ? "-parent" + names.size() : "") + (isYaml ? ".yaml" : ".properties");
      Document document = generate(isYaml, dice);
      report.append("==> %s, secrets %s\n".formatted(name, visible(document.secrets())));
      report.append(document.forQuorate().replace("\r", "<CR>")).append('\n');
      files.add("file:" + Files.writeString(directory.resolve(name), document.forSpring()));
      try {
        publish(name, document, left > 0 ? List.of() : names, server);
      } catch (AssertionError rejected) {
        return Optional.of(report + rejected.getMessage());
      }
      names.add(name);
    }
    String location = "quorate-document:" + names.get(names.size() - 1);
    for (int i = 0; i < READERS; i++) {
      Map<String, Object> reader = reader(dice);
      Map<String, Object> expected;
      try {
        expected = values(load(String.join(",", files), reader, server));
      } catch (RuntimeException failure) {
        throw new AssertionError("Spring cannot load these:\n" + report, failure);
      }
      String differences;
      try {
        differences = differences(expected, load(location, reader, server));
      } catch (RuntimeException failure) {
        differences = "The starter fails: " + failure + "\n";
      }
      if (!differences.isEmpty()) {
        return Optional.of(report + "==> read with " + reader + "\n" + differences);
      }
    }
    return Optional.empty();
  }

  private static Document generate(boolean isYaml, Dice dice) {
    var sections = new Sections(dice);
    var trees = sections.generate();
    String text = isYaml ? YamlWriter.write(trees, dice) : PropertiesWriter.write(trees, dice);
    if (text.isBlank()) {
      // The server rejects an empty document.
      text = "# nothing";
    } else if (dice.percent(10)) {
      text = text.replaceFirst("\n\\z", "");
    }
    return new Document(dice.percent(20) ? text.replace("\n", "\r\n") : text, sections.secrets());
  }

  private void publish(String name, Document document, List<String> parents, TestServer server)
      throws IOException {
    Path file = Files.writeString(directory.resolve("content"), document.forQuorate());
    var command = new ArrayList<>(List.of("config", "publish", file.toString(), "--name=" + name));
    if (!parents.isEmpty()) {
      command.add("--inherit=" + String.join(",", parents));
    }
    for (var secret : document.secrets().entrySet()) {
      Path value = Files.writeString(directory.resolve(secret.getKey()), secret.getValue());
      command.add("--secret=" + secret.getKey() + "=" + value);
    }
    server.cli(command.toArray(String[]::new));
  }

  /** The settings by which Spring finds an application's profiles and platform. */
  private static Map<String, Object> reader(Dice dice) {
    Map<String, Object> reader = new TreeMap<>();
    Supplier<String> profiles = () -> String.join(",", dice.someOf(1, 2, Sections.PROFILES));
    if (dice.percent(70)) {
      reader.put("spring.profiles.active", profiles.get());
    }
    for (String setting : List.of("include", "default", "group.prod", "group.default")) {
      if (dice.percent(15)) {
        reader.put("spring.profiles." + setting, profiles.get());
      }
    }
    if (dice.percent(40)) {
      reader.put(
          "spring.main.cloud-platform",
          dice.oneOf("kubernetes", "cloud_foundry", "heroku", "none"));
    }
    return reader;
  }

  private static ConfigurableEnvironment load(
      String imports, Map<String, Object> reader, TestServer server) {
    Map<String, Object> properties = new HashMap<>(reader);
    properties.put("spring.config.import", imports);
    properties.put("quorate.endpoints", server.address());
    properties.put("quorate.request-timeout", "60s");
    var environment = new StandardEnvironment();
    environment.getPropertySources().addFirst(new MapPropertySource("reader", properties));
    ConfigurationPropertySources.attach(environment);
    ConfigDataEnvironmentPostProcessor.applyTo(environment);
    return environment;
  }

  private static Map<String, Object> values(ConfigurableEnvironment environment) {
    Map<String, Object> values = new TreeMap<>();
    Binder binder = Binder.get(environment);
    BOUND.forEach(
        (name, type) ->
            values.put(name, outcome(() -> binder.bind(name, Bindable.of(type)).orElse(null))));
    for (String name : RESOLVED) {
      values.put("${" + name + "}", outcome(() -> environment.getProperty(name)));
    }
    return values;
  }

  /** A placeholder may refer to itself, and must then fail on both sides. */
  private static Object outcome(Supplier<Object> read) {
    try {
      return read.get();
    } catch (RuntimeException failure) {
      return NestedExceptionUtils.getMostSpecificCause(failure).getClass();
    }
  }

  private static String differences(Map<String, Object> expected, ConfigurableEnvironment starter) {
    var lines = new StringBuilder();
    values(starter)
        .forEach(
            (name, value) -> {
              if (!Objects.equals(expected.get(name), value)) {
                lines.append(
                    "%s\n  Spring:  %s\n  starter: %s\n"
                        .formatted(name, visible(expected.get(name)), visible(value)));
              }
            });
    return lines.toString();
  }

  private static String visible(Object value) {
    return String.valueOf(value).replace("\r", "<CR>").replace("\n", "<LF>");
  }

  private static long variable(String name, long otherwise) {
    String value = System.getenv(name);
    return value == null || value.isEmpty() ? otherwise : Long.parseLong(value);
  }

  private static ResolvableType listOf(ResolvableType item) {
    return forClassWithGenerics(List.class, item);
  }

  private static ResolvableType mapOf(ResolvableType value) {
    return forClassWithGenerics(Map.class, TEXT, value);
  }
}
