package io.quorate.spring;

import static java.util.Objects.requireNonNullElse;

import io.quorate.QuorateClient;
import io.quorate.adapter.Provider;
import io.quorate.adapter.ProviderOptions;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.http.HttpServletRequest;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.http.server.reactive.ServerHttpRequest;

/** Enforces the service's policy on the requests of a servlet or WebFlux application. */
@AutoConfiguration(after = QuorateAutoConfiguration.class)
@ConditionalOnBooleanProperty(
    name = {"quorate.enabled", "quorate.admission.enabled"},
    matchIfMissing = true)
public final class QuorateAdmissionAutoConfiguration {
  QuorateAdmissionAutoConfiguration() {}

  private static <R> Provider<R> provider(
      QuorateClient client,
      QuorateProperties properties,
      Environment environment,
      ObjectProvider<AdmissionCustomizer<R>> customizers) {
    QuorateProperties.Admission admission = properties.admission();
    // Where certificates are optional, leaving one out must not let a caller choose its name.
    boolean mutualTls =
        !environment.getProperty("server.ssl.client-auth", "none").equalsIgnoreCase("none");
    ProviderOptions<R> options =
        new ProviderOptions<R>()
            .exempt(admission.exempt())
            .entry(admission.entry())
            .trustCallerHeader(requireNonNullElse(admission.trustCallerHeader(), !mutualTls));
    customizers.orderedStream().forEach(customizer -> customizer.customize(options));
    return new Provider<>(client, properties.serviceName(environment), options);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
  static class Servlet {
    @Bean
    FilterRegistrationBean<ServletAdmission> quorateAdmission(
        QuorateClient client,
        QuorateProperties properties,
        Environment environment,
        ObjectProvider<AdmissionCustomizer<HttpServletRequest>> customizers) {
      var filter = new ServletAdmission(provider(client, properties, environment, customizers));
      var registration = new FilterRegistrationBean<>(filter);
      registration.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ASYNC);
      registration.setOrder(properties.admission().order());
      return registration;
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.REACTIVE)
  static class Reactive {
    @Bean
    ReactiveAdmission quorateAdmission(
        QuorateClient client,
        QuorateProperties properties,
        Environment environment,
        ObjectProvider<AdmissionCustomizer<ServerHttpRequest>> customizers) {
      String base = environment.getProperty("spring.webflux.base-path", "").replaceAll("^/|/$", "");
      int management = environment.getProperty("management.server.port", Integer.class, -1);
      boolean separate = management != environment.getProperty("server.port", Integer.class, 8080);
      return new ReactiveAdmission(
          provider(client, properties, environment, customizers),
          base.isEmpty() ? "" : "/" + base,
          separate ? management : -1);
    }
  }
}
