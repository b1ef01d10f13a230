package io.quorate.spring;

import static java.util.Objects.requireNonNullElse;
import static org.springframework.core.annotation.AnnotatedElementUtils.hasAnnotation;

import io.quorate.HoldLimits;
import java.lang.reflect.Method;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Optional;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.StringValueResolver;

/** Reads the attributes of a job's annotation, and checks its method. An empty one is absent. */
record JobMethods(StringValueResolver placeholders) {
  static void requireBlocking(Class<?> type, Method method) {
    if (KotlinDetector.isSuspendingFunction(method)
        || ReactiveAdapterRegistry.getSharedInstance().getAdapter(method.getReturnType()) != null
        || hasAnnotation(method, Async.class)
        || hasAnnotation(type, Async.class)) {
      throw new IllegalArgumentException(
          "it would return before its work has ended; make it a blocking method without @Async");
    }
  }

  Optional<String> text(String attribute) {
    return Optional.of(requireNonNullElse(placeholders.resolveStringValue(attribute), ""))
        .filter(resolved -> !resolved.isEmpty());
  }

  Optional<Integer> count(String attribute) {
    return text(attribute).map(String::strip).map(Integer::valueOf);
  }

  Optional<Duration> duration(String attribute) {
    return text(attribute).map(text -> DurationStyle.detectAndParse(text, ChronoUnit.SECONDS));
  }

  Optional<HoldLimits> limits(String maxHold) {
    return duration(maxHold).map(new HoldLimits()::maxHold);
  }
}
