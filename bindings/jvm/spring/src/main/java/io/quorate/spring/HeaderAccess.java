package io.quorate.spring;

import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.springframework.http.HttpHeaders;
import org.springframework.util.ReflectionUtils;

/**
 * The methods of {@link HttpHeaders} whose signatures differ between Spring 6, where it is a {@code
 * Map}, and Spring 7. A direct call links with only one of them.
 */
final class HeaderAccess {
  private static final Method GET = method("get");
  private static final Method REMOVE = method("remove");

  private HeaderAccess() {}

  @SuppressWarnings("unchecked")
  static @Nullable List<String> get(HttpHeaders headers, String name) {
    return (List<String>) ReflectionUtils.invokeMethod(GET, headers, name);
  }

  /** Applies the headers that the SDK sets on a request. An empty value removes its header. */
  static void apply(HttpHeaders headers, Map<String, String> changes) {
    changes.forEach(
        (name, value) -> {
          if (value.isEmpty()) {
            ReflectionUtils.invokeMethod(REMOVE, headers, name);
          } else {
            headers.set(name, value);
          }
        });
  }

  static HttpHeaders copyOf(HttpHeaders headers) {
    HttpHeaders copy = new HttpHeaders();
    headers.forEach(copy::addAll);
    return copy;
  }

  private static Method method(String name) {
    Class<?> key = Map.class.isAssignableFrom(HttpHeaders.class) ? Object.class : String.class;
    return ReflectionUtils.findMethod(HttpHeaders.class, name, key);
  }
}
