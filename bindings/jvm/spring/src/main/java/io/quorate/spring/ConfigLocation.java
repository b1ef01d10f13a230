package io.quorate.spring;

import io.quorate.ConfigRequest;
import io.quorate.QuorateClient;
import java.util.List;

/**
 * What an import reads: {@code quorate:PREFIX} or {@code quorate-document:NAME}.
 *
 * @param name as the import has it
 * @param profiles those to add to a document's name; no label or property source shows them
 */
record ConfigLocation(String name, boolean isDocument, List<String> profiles) {
  static final String KEYS = "quorate:";
  static final String DOCUMENT = "quorate-document:";

  static ConfigLocation keys(String prefix) {
    return new ConfigLocation(prefix, false, List.of());
  }

  /** Profiles in the name replace those of the application. */
  static ConfigLocation document(String name, List<String> profiles) {
    return new ConfigLocation(name, true, name.contains("?") ? List.of() : profiles);
  }

  ConfigRequest request(QuorateClient client) {
    String query = profiles.isEmpty() ? "" : "?profiles=" + String.join(",", profiles);
    return client.config(name + query).document(isDocument);
  }

  /** The name in the health details, where a prefix stands without its scheme. */
  String label() {
    return isDocument ? toString() : name;
  }

  @Override
  public String toString() {
    return (isDocument ? DOCUMENT : KEYS) + name;
  }
}
