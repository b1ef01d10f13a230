package io.quorate.spring;

import io.quorate.adapter.ProviderOptions;

/**
 * A bean that sets the options of admission that are functions: a request's labels and its lane.
 *
 * @param <R> {@code HttpServletRequest}, or WebFlux's {@code ServerHttpRequest}
 */
@FunctionalInterface
public interface AdmissionCustomizer<R> {
  /** Changes the options, which already have the values of the properties. */
  void customize(ProviderOptions<R> options);
}
