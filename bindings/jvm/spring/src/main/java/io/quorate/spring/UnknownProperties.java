package io.quorate.spring;

import org.slf4j.LoggerFactory;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.context.ApplicationListener;
import org.springframework.core.env.ConfigurableEnvironment;

/**
 * Warns of misspelt {@code quorate.*} properties, without their values. Environment variables and
 * system properties are exempt, because the SDK reads others of its own there.
 */
final class UnknownProperties implements ApplicationListener<ApplicationEnvironmentPreparedEvent> {
  @Override
  public void onApplicationEvent(ApplicationEnvironmentPreparedEvent event) {
    ConfigurableEnvironment environment = event.getEnvironment();
    var strict =
        new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
    try {
      Binder.get(environment)
          .bind(QuorateProperties.PREFIX, Bindable.of(QuorateProperties.class), strict);
    } catch (BindException failure) {
      // Spring reports any other failure when it binds the bean.
      if (failure.getCause() instanceof UnboundConfigurationPropertiesException unknown) {
        for (var property : unknown.getUnboundProperties()) {
          LoggerFactory.getLogger(UnknownProperties.class)
              .warn("ignoring the unknown property {}; check its spelling", property.getName());
        }
      }
    }
  }
}
