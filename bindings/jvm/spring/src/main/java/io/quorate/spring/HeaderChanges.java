package io.quorate.spring;

import java.util.Map;
import org.springframework.http.HttpHeaders;

/** Applies the headers that the SDK sets on a request. */
final class HeaderChanges {
  private HeaderChanges() {}

  /** An empty value removes its header. */
  static void apply(HttpHeaders headers, Map<String, String> changes) {
    changes.forEach(
        (name, value) -> {
          if (value.isEmpty()) {
            HeaderAccess.remove(headers, name);
          } else {
            headers.set(name, value);
          }
        });
  }
}
