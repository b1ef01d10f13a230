package io.quorate.spring;

import java.util.Optional;
import java.util.function.Supplier;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.BindMethod;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.bind.handler.IgnoreTopLevelConverterNotFoundBindHandler;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.bind.validation.ValidationBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.boot.convert.ApplicationConversionService;
import org.springframework.boot.validation.MessageInterpolatorFactory;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.Validated;
import org.springframework.validation.beanvalidation.LocalValidatorFactoryBean;

/**
 * Binds imported values to scratch copies of the {@code @ConfigurationProperties} beans. That also
 * checks the beans that do not exist yet, and those that Spring binds only at the start.
 */
final class TrialBinding {
  private final ConfigurableListableBeanFactory beans;
  private final ConfigurableEnvironment environment;
  private final Supplier<Validator> validator =
      SingletonSupplier.of(() -> BeanValidation.validator());

  TrialBinding(ConfigurableListableBeanFactory beans, ConfigurableEnvironment environment) {
    this.beans = beans;
    this.environment = environment;
  }

  /** The name of a property that would not bind with this source in place of its namesake. */
  Optional<String> unbound(ConfigSource source) {
    var sources = new MutablePropertySources(environment.getPropertySources());
    // Boot's view of the other sources would still show the current values.
    sources.remove("configurationProperties");
    sources.replace(source.getName(), source);
    var conversions = new ApplicationConversionService();
    ApplicationConversionService.addBeans(conversions, beans, ConfigurationPropertiesBinding.VALUE);
    Binder binder =
        new Binder(
            ConfigurationPropertySources.from(sources),
            new PropertySourcesPlaceholdersResolver(sources),
            conversions,
            beans::copyRegisteredEditorsTo);
    try {
      for (String bean : beans.getBeanDefinitionNames()) {
        if (!beans.getBeanDefinition(bean).isAbstract()) {
          bind(bean, source, binder);
        }
      }
      return Optional.empty();
    } catch (BindException failure) {
      return Optional.of(failure.getName().toString());
    }
  }

  private void bind(String bean, ConfigSource source, Binder binder) {
    var properties = beans.findAnnotationOnBean(bean, ConfigurationProperties.class, false);
    if (properties == null || properties.ignoreInvalidFields() || !sets(source, properties)) {
      return;
    }
    Class<?> type = beans.getType(bean, false);
    if (type == null) {
      return;
    }
    BindHandler handler = new IgnoreTopLevelConverterNotFoundBindHandler();
    if (!properties.ignoreUnknownFields()) {
      handler = new NoUnboundElementsBindHandler(handler, new UnboundElementsSourceFilter());
    }
    if (beans.findAnnotationOnBean(bean, Validated.class, false) != null
        && ClassUtils.isPresent("jakarta.validation.Validator", beans.getBeanClassLoader())) {
      handler = new ValidationBindHandler(handler, validator.get());
    }
    BindMethod method =
        beans.getBeanDefinition(bean).getAttribute(BindMethod.class.getName())
                instanceof BindMethod known
            ? known
            : BindMethod.JAVA_BEAN;
    binder.bind(properties.prefix(), Bindable.of(type).withBindMethod(method), handler);
  }

  private static boolean sets(ConfigSource source, ConfigurationProperties properties) {
    var prefix = ConfigurationPropertyName.of(properties.prefix());
    return ConfigurationPropertySources.from(source).iterator().next().containsDescendantOf(prefix)
        == ConfigurationPropertyState.PRESENT;
  }

  /** A class of its own, because Bean Validation is optional. */
  private static final class BeanValidation {
    static Validator validator() {
      var validator = new LocalValidatorFactoryBean();
      validator.setMessageInterpolator(new MessageInterpolatorFactory().getObject());
      validator.afterPropertiesSet();
      return validator;
    }
  }
}
