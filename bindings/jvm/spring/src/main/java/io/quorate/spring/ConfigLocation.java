package io.quorate.spring;

import io.quorate.ConfigRequest;
import io.quorate.QuorateClient;

/** What an import reads: {@code quorate:PREFIX} or {@code quorate-document:NAME}. */
record ConfigLocation(String name, boolean isDocument) {
  static final String KEYS = "quorate:";
  static final String DOCUMENT = "quorate-document:";

  ConfigRequest request(QuorateClient client) {
    return client.config(name).document(isDocument);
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
