package io.quorate.adapter;

import org.jspecify.annotations.Nullable;

/** Read access to the headers of a request, or to gRPC metadata. */
@FunctionalInterface
public interface Headers {
  /** The header that names the calling service. */
  String CALLER = "quorate-caller";

  /** The W3C header that has the lane. */
  String BAGGAGE = "baggage";

  /** The W3C header that names the caller's span. */
  String TRACEPARENT = "traceparent";

  /** The W3C header with the tracers' own data. */
  String TRACESTATE = "tracestate";

  /** The values of a header, whose name is in lower case; null or empty if it is absent. */
  @Nullable Iterable<String> values(String name);

  /** The values of a header joined by commas; empty if it is absent. */
  default String text(String name) {
    Iterable<String> values = values(name);
    return values == null ? "" : String.join(",", values);
  }
}
