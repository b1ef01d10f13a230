package io.quorate.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import org.springframework.http.server.PathContainer;
import org.springframework.web.util.UriUtils;

/**
 * The path that Spring routes a request on, in one spelling, so that neither {@code /%61} nor
 * {@code /a;x} evades a limit on {@code /a}.
 */
final class RoutedPath {
  private RoutedPath() {}

  /** Without {@code base}, the application's context path. */
  static String of(String rawPath, String base) {
    boolean isBelow = rawPath.startsWith(base + "/");
    return PathContainer.parsePath(isBelow ? rawPath.substring(base.length()) : rawPath)
        .elements()
        .stream()
        .map(
            element ->
                element instanceof PathContainer.PathSegment segment
                    ? UriUtils.encodePathSegment(segment.valueToMatch(), UTF_8)
                    : element.value())
        .collect(joining());
  }
}
