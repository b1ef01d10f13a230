package io.quorate.spring;

import io.quorate.ConfigSnapshot;
import java.util.LinkedHashMap;
import java.util.Map;
import org.springframework.core.env.MapPropertySource;

/**
 * The keys under a prefix at one revision, as properties: {@code db/url} is {@code db.url}. The
 * keys of a document are properties as they are, and {@code quota.[a.b]} is also {@code
 * quota[a.b]}.
 */
final class ConfigSource extends MapPropertySource {
  private final ConfigLocation location;

  /** An import that could not be read. */
  ConfigSource(ConfigLocation location) {
    super(location.toString(), Map.of());
    this.location = location;
  }

  ConfigSource(ConfigLocation location, ConfigSnapshot snapshot) {
    super(location.toString(), properties(snapshot, location.isDocument()));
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

  private static Map<String, Object> properties(ConfigSnapshot snapshot, boolean isDocument) {
    Map<String, Object> properties = new LinkedHashMap<>();
    snapshot
        .values()
        .forEach(
            (key, value) -> {
              String text = value.toString();
              if (isDocument) {
                properties.put(key, text);
                properties.putIfAbsent(springSpelling(key), text);
              } else {
                properties.put(key.replace('/', '.'), text);
              }
            });
    return properties;
  }

  /** Spring's YAML loader puts no dot before a key in brackets. A dot within brackets stays. */
  private static String springSpelling(String key) {
    var spelling = new StringBuilder();
    int depth = 0;
    for (int i = 0; i < key.length(); i++) {
      char letter = key.charAt(i);
      if (letter == '[') {
        depth++;
      } else if (letter == ']' && depth > 0) {
        depth--;
      }
      if (depth > 0 || !key.startsWith(".[", i)) {
        spelling.append(letter);
      }
    }
    return spelling.toString();
  }
}
