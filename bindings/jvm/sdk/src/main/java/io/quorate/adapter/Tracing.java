package io.quorate.adapter;

import java.util.Map;

/**
 * The application's tracer. {@link OpenTelemetryTracing} implements it; no other class needs that
 * optional dependency.
 */
public interface Tracing {
  /** Starts no spans, so the trace headers of the request being served are passed on unchanged. */
  Tracing NONE = trace -> (name, attributes) -> (failed, more) -> {};

  /** The global OpenTelemetry, once the application has one. */
  static Tracing global() {
    try {
      Class.forName("io.opentelemetry.api.OpenTelemetry", false, Tracing.class.getClassLoader());
      return OpenTelemetryTracing.global();
    } catch (ClassNotFoundException absent) {
      return NONE;
    }
  }

  /** The span that is active on this thread, or else the one that these W3C headers name. */
  Parent parent(Map<String, String> trace);

  /** The place in a trace where a request was made. Its retries may start on other threads. */
  interface Parent {
    /** The tracer's own baggage, as header text. */
    default String baggage() {
      return "";
    }

    /** The header that names this place; empty outside a trace. */
    default String traceparent() {
      return "";
    }

    /** Starts a client span. */
    Span start(String name, Map<String, Object> attributes);
  }

  /** The client span of one attempt. */
  interface Span {
    /** The headers that make the called service's spans its children. */
    default Map<String, String> headers() {
      return Map.of();
    }

    /** Ends the span with more attributes. */
    void end(boolean failed, Map<String, Object> attributes);
  }
}
