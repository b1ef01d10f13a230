package io.quorate.spring.comparison;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Generates the sections of one file, as trees of maps, lists and {@link Scalar}s. All have the
 * shape that {@link LoaderComparison} binds, with few keys, so that layers often meet.
 */
final class Sections {
  static final String[] PROFILES = {"dev", "prod", "eu", "us-east_1.a", "Prod", "default"};

  private static final String[] TEXTS = {
    "two words",
    " padded ",
    "a: b",
    "a #b",
    "#---",
    "---",
    "it's",
    "\"quoted\"",
    "back\\slash",
    "a=b",
    "{a}",
    "[a]",
    "*a",
    "!a",
    "null",
    "yes",
    "1.10",
    "01234",
    "gr\u00fc\u00df \u4e16\ud83d\ude00",
    "one\ntwo\n",
    "one\n---\ntwo\n",
    "tab\tbed",
    "${app.name:none}",
    "${app.quota[10.0.0.1]:none}"
  };
  private static final String[] SECRETS = {
    "hunter2",
    "p: #w'\"\\",
    "a\nb: c\n",
    "x\n---\napp: {}",
    "x\r\n#---\napp.name=y",
    " padded ",
    "${secret:b}",
    "$1\\u0041",
    "[1, 2]",
    "{a: b}",
    "*a &b",
    "null",
    "~",
    "007",
    "1.10",
    "ends\\",
    "\u00e9\u4e16\ud83d\ude00\u2028"
  };

  /** A value: {@code filled} has the secrets in place. Both are empty for a null. */
  record Scalar(String text, String filled) {
    static final Scalar NULL = new Scalar("");

    Scalar(String text) {
      this(text, text);
    }

    boolean hasSecret() {
      return text.contains("${secret:");
    }
  }

  private final Dice dice;

  /** The older {@code spring.profiles}, or null in a file that has {@code on-profile}. */
  private final String legacyKey;

  /**
   * Whether this file has {@code ports[8080]} for {@code ports.8080}; for Spring they are one key.
   */
  private final boolean hasNeedlessBrackets;

  private final Map<String, String> secrets = new TreeMap<>();

  Sections(Dice dice) {
    this.dice = dice;
    String key = "config.activate.on-profile";
    legacyKey = dice.percent(20) ? Document.either("profiles", key) : null;
    hasNeedlessBrackets = dice.percent(25);
  }

  /** Those that the sections use. A parent and its heir have the same names with other values. */
  Map<String, String> secrets() {
    return secrets;
  }

  List<Map<String, Object>> generate() {
    List<Map<String, Object>> sections = new ArrayList<>();
    for (int left = dice.between(1, 4); left > 0; left--) {
      Map<String, Object> section = new LinkedHashMap<>();
      if (dice.percent(sections.isEmpty() ? 15 : 85)) {
        section.put("spring", condition());
      }
      if (dice.percent(95)) {
        section.put("app", application());
      }
      sections.add(section);
    }
    // The server rejects an unused secret, and a later line of properties may replace its only use.
    for (String name : secrets.keySet()) {
      sections
          .get(sections.size() - 1)
          .put("uses-" + name, new Scalar("${secret:" + name + "}", ""));
    }
    return sections;
  }

  private Map<String, Object> condition() {
    Map<String, Object> spring = new LinkedHashMap<>();
    Map<String, Object> activate = new LinkedHashMap<>();
    boolean hasPlatform = dice.percent(25);
    if (hasPlatform) {
      String platform =
          dice.oneOf("kubernetes", "KUBERNETES", "cloud_foundry", "cloud-foundry", "none");
      activate.put("on-cloud-platform", new Scalar(platform));
    }
    if (!hasPlatform || dice.percent(40)) {
      List<String> items = several(1, dice.percent(40) ? 3 : 1, () -> expression(2));
      Object profiles =
          dice.percent(30)
              ? items.stream().map(Scalar::new).toList()
              : new Scalar(String.join(dice.oneOf(",", ", "), items));
      if (legacyKey == null) {
        activate.put("on-profile", profiles);
      } else {
        spring.put(legacyKey, profiles);
      }
    }
    if (!activate.isEmpty()) {
      spring.put("config", Map.of("activate", activate));
    }
    return spring;
  }

  private String expression(int depth) {
    return depth == 0 || dice.percent(60)
        ? operand(depth)
        : String.join(dice.oneOf(" & ", " | ", "&", "|"), several(2, 3, () -> operand(depth)));
  }

  private String operand(int depth) {
    return (dice.percent(30) ? "!" : "")
        + (depth > 0 && dice.percent(20)
            ? "(" + expression(depth - 1) + ")"
            : dice.oneOf(PROFILES));
  }

  private Object application() {
    Map<String, Object> app = new LinkedHashMap<>();
    maybe(app, "name", () -> new Scalar(word()));
    maybe(app, "note", this::scalar);
    maybe(app, "db", this::database);
    maybe(app, "hosts", this::strings);
    maybe(app, "servers", () -> list(this::server));
    maybe(app, "grid", () -> list(() -> several(1, 2, () -> new Scalar(word()))));
    maybe(
        app,
        "quota",
        () -> map(this::scalar, "[10.0.0.1]", "[/a/b]", "[a.[b]]", "[A b]", simple("all")));
    maybe(app, "codes", () -> map(this::scalar, "0", "1", "404", "500"));
    maybe(app, "ports", () -> map(this::scalar, "[80]", "[443]", simple("8080")));
    maybe(app, "routes", () -> map(this::strings, "[/a.b]", "web", "7"));
    maybe(app, "tenants", () -> map(() -> map(this::scalar, "[x.y]", "id"), "[a.com]", "b", "12"));
    maybe(app, "levels", this::levels);
    return app.isEmpty() || dice.percent(3) ? empty(Map.of()) : app;
  }

  private Object database() {
    Map<String, Object> db = new LinkedHashMap<>();
    maybe(db, "host", this::scalar);
    maybe(db, "password", this::scalar);
    maybe(db, "replicas", this::strings);
    maybe(db, "pool", () -> map(this::scalar, "max-size", "idle"));
    maybe(db, "byHost", () -> map(this::scalar, "[db.a]", "[db.b]"));
    return db.isEmpty() ? empty(Map.of()) : db;
  }

  private Object server() {
    Map<String, Object> server = new LinkedHashMap<>();
    dice.someOf(1, 2, "host", "port", "[x.y]").forEach(key -> server.put(key, scalar()));
    return server;
  }

  /** As with {@code logging.level}, a key has a value and also keys below it. */
  private Object levels() {
    Map<String, Object> levels = new LinkedHashMap<>();
    for (String key : dice.someOf(1, 3, "com", "com.acme", "com.shop.db", "org")) {
      Scalar level = new Scalar(word());
      levels.put(key, key.equals("com") && dice.percent(50) ? Map.of("shop", level) : level);
    }
    return levels;
  }

  private Object strings() {
    return dice.percent(20)
        ? new Scalar(String.join(",", several(1, 3, this::word)))
        : list(this::scalar);
  }

  private Object list(Supplier<Object> item) {
    return dice.percent(12) ? empty(List.of()) : several(1, dice.percent(3) ? 12 : 3, item);
  }

  private Object map(Supplier<Object> value, String... keys) {
    if (dice.percent(15)) {
      return empty(Map.of());
    }
    Map<String, Object> map = new LinkedHashMap<>();
    dice.someOf(1, 2, keys).forEach(key -> map.put(key, value.get()));
    return map;
  }

  private String simple(String key) {
    return hasNeedlessBrackets ? "[" + key + "]" : key;
  }

  private Object empty(Object collection) {
    return dice.percent(60) ? Scalar.NULL : collection;
  }

  private Scalar scalar() {
    if (dice.percent(10)) {
      String name = dice.oneOf("a", "b", "db.pass-word");
      String secret = secrets.computeIfAbsent(name, unused -> dice.oneOf(SECRETS));
      String before = dice.oneOf("", "", "user:");
      String after = dice.oneOf("", "", "@db/x");
      return new Scalar(before + "${secret:" + name + "}" + after, before + secret + after);
    }
    return dice.percent(8)
        ? Scalar.NULL
        : new Scalar(dice.percent(25) ? dice.oneOf(TEXTS) : word());
  }

  /** Rarely the same twice, so that a value shows which layer it is from. */
  private String word() {
    return dice.oneOf("v", "v", "") + dice.between(1, 9999);
  }

  private void maybe(Map<String, Object> map, String key, Supplier<Object> value) {
    if (dice.percent(35)) {
      map.put(key, value.get());
    }
  }

  private <T> List<T> several(int least, int most, Supplier<T> item) {
    return Stream.generate(item).limit(dice.between(least, most)).toList();
  }
}
