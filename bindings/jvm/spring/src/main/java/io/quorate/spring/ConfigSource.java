package io.quorate.spring;

import io.quorate.ConfigSnapshot;
import java.util.LinkedHashMap;
import java.util.Map;
import org.springframework.core.env.MapPropertySource;

/**
 * The keys under a prefix at one revision, as properties: {@code db/url} is {@code db.url}. The
 * keys of a document are properties as they are.
 */
final class ConfigSource extends MapPropertySource {
  static final String SCHEME = "quorate:";

  /** A prefix that could not be read. */
  ConfigSource(String prefix) {
    super(SCHEME + prefix, Map.of());
  }

  ConfigSource(String prefix, ConfigSnapshot snapshot) {
    super(SCHEME + prefix, properties(snapshot, isDocument(prefix) ? '/' : '.'));
  }

  static boolean isDocument(String prefix) {
    return prefix.startsWith("document://") && !prefix.endsWith("/");
  }

  String prefix() {
    return getName().substring(SCHEME.length());
  }

  /** Without the values, which may be secrets; the base class shows them in debug logs. */
  @Override
  public String toString() {
    return getName();
  }

  private static Map<String, Object> properties(ConfigSnapshot snapshot, char slash) {
    Map<String, Object> properties = new LinkedHashMap<>();
    snapshot
        .values()
        .forEach((key, value) -> properties.put(key.replace('/', slash), value.toString()));
    return properties;
  }
}
