package io.quorate.adapter;

import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.common.AttributesBuilder;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.propagation.TextMapGetter;
import io.opentelemetry.context.propagation.TextMapPropagator;
import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** Client spans through the application's OpenTelemetry, under the tracer name {@code quorate}. */
public final class OpenTelemetryTracing implements Tracing {
  private static final TextMapGetter<Map<String, String>> GETTER =
      new TextMapGetter<>() {
        @Override
        @SuppressWarnings("deprecation") // Older versions of the API require it.
        public Iterable<String> keys(Map<String, String> headers) {
          return headers.keySet();
        }

        @Override
        public @Nullable String get(@Nullable Map<String, String> headers, String name) {
          String value = headers == null ? "" : headers.getOrDefault(name, "");
          return value.isEmpty() ? null : value;
        }
      };

  private final Tracer tracer;
  private final TextMapPropagator propagator;

  /** Uses the tracer provider and the propagators of {@code openTelemetry}. */
  public OpenTelemetryTracing(OpenTelemetry openTelemetry) {
    tracer = openTelemetry.getTracer("quorate");
    propagator = openTelemetry.getPropagators().getTextMapPropagator();
  }

  static Tracing global() {
    try {
      GlobalOpenTelemetry.isSet();
    } catch (NoSuchMethodError olderApi) {
      // Its only accessor would keep the application from setting the global instance later.
      return NONE;
    }
    return trace ->
        (GlobalOpenTelemetry.isSet() ? new OpenTelemetryTracing(GlobalOpenTelemetry.get()) : NONE)
            .parent(trace);
  }

  @Override
  public Parent parent(Map<String, String> trace) {
    Context active = Context.current();
    boolean hasSpan =
        io.opentelemetry.api.trace.Span.fromContext(active).getSpanContext().isValid();
    Context parent = hasSpan ? active : propagator.extract(active, trace, GETTER);
    return new Parent() {
      @Override
      public String baggage() {
        return inject(parent).getOrDefault(Headers.BAGGAGE, "");
      }

      @Override
      public String traceparent() {
        return inject(parent).getOrDefault("traceparent", "");
      }

      @Override
      public Span start(String name, Map<String, Object> attributes) {
        var builder = tracer.spanBuilder(name).setParent(parent).setSpanKind(SpanKind.CLIENT);
        var span = builder.setAllAttributes(convert(attributes)).startSpan();
        return new Started(span, inject(parent.with(span)));
      }
    };
  }

  private record Started(io.opentelemetry.api.trace.Span span, Map<String, String> headers)
      implements Span {
    @Override
    public void end(boolean failed, Map<String, Object> attributes) {
      if (failed) {
        span.setStatus(StatusCode.ERROR);
      }
      span.setAllAttributes(convert(attributes)).end();
    }
  }

  private Map<String, String> inject(Context context) {
    Map<String, String> headers = new HashMap<>();
    propagator.inject(context, headers, Map::put);
    return headers;
  }

  private static Attributes convert(Map<String, Object> attributes) {
    AttributesBuilder builder = Attributes.builder();
    attributes.forEach(
        (name, value) -> {
          if (value instanceof Number number) {
            builder.put(name, number.longValue());
          } else {
            builder.put(name, value.toString());
          }
        });
    return builder.build();
  }
}
