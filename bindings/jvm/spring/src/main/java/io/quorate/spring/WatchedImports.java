package io.quorate.spring;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;

/**
 * Keeps Spring Cloud's refresh from replacing the checked values of an import with the newest ones.
 *
 * <p>A refresh runs {@link ConfigImport} again in a scratch environment, which inherits the default
 * properties. Those list the prefixes to skip, and a source that is not loaded stays as it is.
 */
final class WatchedImports {
  private static final String PROPERTY = "quorate-starter.watched-imports";

  /** Boot's class for this source is in a different package in each major version. */
  private static final String DEFAULTS = "defaultProperties";

  private WatchedImports() {}

  static void record(List<String> prefixes, MutablePropertySources sources) {
    Map<String, Object> properties = new HashMap<>();
    for (int i = 0; i < prefixes.size(); i++) {
      properties.put(PROPERTY + "[" + i + "]", prefixes.get(i));
    }
    if (sources.get(DEFAULTS) instanceof MapPropertySource existing) {
      existing.getSource().forEach(properties::putIfAbsent);
      sources.replace(DEFAULTS, new MapPropertySource(DEFAULTS, properties));
    } else {
      sources.addLast(new MapPropertySource(DEFAULTS, properties));
    }
  }

  static boolean contains(String prefix, Binder binder) {
    return binder.bind(PROPERTY, Bindable.listOf(String.class)).orElse(List.of()).contains(prefix);
  }
}
