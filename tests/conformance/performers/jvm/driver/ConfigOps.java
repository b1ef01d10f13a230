package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.MILLIS;
import static driver.Arguments.TEXT;

import io.quorate.Config;
import io.quorate.ConfigRequest;

/** The ops of live configuration. */
final class ConfigOps {
  static void config(Command c) {
    ConfigRequest request = c.client().config(c.text("prefix"));
    c.optional("document", FLAG).ifPresent(request::document);
    c.optional("json", FLAG).ifPresent(request::json);
    c.optional("timeout_ms", MILLIS).ifPresent(request::timeout);
    c.optional("reject_key", TEXT).map(ConfigOps::forbidding).ifPresent(request::validator);
    c.bind(c.call(request, "open"));
  }

  private static ConfigRequest.Validator forbidding(String key) {
    return snapshot -> {
      if (snapshot.get(key).isPresent()) {
        throw new IllegalArgumentException("forbidden key");
      }
      return true;
    };
  }

  private static Config configOf(Command c) {
    return c.named("config", Config.class);
  }

  static Fields configGet(Command c) {
    return Fields.orNone(configOf(c).get(c.text("key")), value -> new Fields().set("value", value));
  }

  static Fields configSnapshot(Command c) {
    return Values.snapshot(configOf(c).snapshot());
  }

  static Fields configStatus(Command c) {
    Config config = configOf(c);
    var freshness = config.freshness();
    var fields = new Fields().set("state", freshness.state()).set("age_ms", freshness.age());
    config
        .rejection()
        .ifPresent(
            rejection ->
                fields
                    .set("rejection.revision", rejection.revision())
                    .set("rejection.message", rejection.message())
                    .set("rejection.key", rejection.key()));
    return fields;
  }

  static void watchConfig(Command c) {
    c.bind(configOf(c).changes());
  }

  static void closeConfig(Command c) {
    configOf(c).close();
  }
}
