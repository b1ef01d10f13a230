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
  private final ConfigLocation location;

  /** An import that could not be read. */
  ConfigSource(ConfigLocation location) {
    super(location.toString(), Map.of());
    this.location = location;
  }

  ConfigSource(ConfigLocation location, ConfigSnapshot snapshot) {
    super(location.toString(), properties(snapshot, location.isDocument() ? '/' : '.'));
    this.location = location;
  }

  ConfigLocation location() {
    return location;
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
