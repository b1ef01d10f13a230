package io.quorate.spring;

import org.apache.commons.logging.Log;
import org.springframework.boot.EnvironmentPostProcessor;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.boot.logging.DeferredLogFactory;
import org.springframework.core.env.ConfigurableEnvironment;

/**
 * Warns of misspelt {@code quorate.*} properties, without their values. Environment variables and
 * system properties are exempt, because the SDK reads others of its own there.
 */
final class UnknownProperties implements EnvironmentPostProcessor {
  private final Log log;

  UnknownProperties(DeferredLogFactory logs) {
    log = logs.getLog(UnknownProperties.class);
  }

  @Override
  public void postProcessEnvironment(
      ConfigurableEnvironment environment, SpringApplication application) {
    var strict =
        new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
    try {
      Binder.get(environment)
          .bind(QuorateProperties.PREFIX, Bindable.of(QuorateProperties.class), strict);
    } catch (BindException failure) {
      // Spring reports any other failure when it binds the bean.
      if (failure.getCause() instanceof UnboundConfigurationPropertiesException unknown) {
        for (var property : unknown.getUnboundProperties()) {
          log.warn("ignoring the unknown property " + property.getName() + "; check its spelling");
        }
      }
    }
  }
}
