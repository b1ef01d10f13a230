package io.quorate.spring;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.BiConsumer;
import java.util.function.Supplier;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.BindMethod;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.BoundPropertiesTrackingBindHandler;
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
import org.springframework.core.env.AbstractEnvironment;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.Validated;
import org.springframework.validation.beanvalidation.LocalValidatorFactoryBean;

/**
 * Binds imported values to scratch copies of the {@code @ConfigurationProperties} beans, and
 * converts them for each {@code @Value}. That also checks the beans that do not exist yet, and
 * those that Spring binds only at the start.
 */
final class TrialBinding {
  private final ConfigurableListableBeanFactory beans;
  private final ConfigurableEnvironment environment;
  private final Supplier<Validator> validator =
      SingletonSupplier.of(() -> BeanValidation.validator());

  /**
   * @param unbound the name of a property that does not bind
   * @param fixed the values that beans read only once, by their properties' names
   */
  record Result(Optional<String> unbound, Map<String, String> fixed) {}

  TrialBinding(ConfigurableListableBeanFactory beans, ConfigurableEnvironment environment) {
    this.beans = beans;
    this.environment = environment;
  }

  /** Tries this source in place of its namesake. */
  Result with(ConfigSource source) {
    var sources = new MutablePropertySources(environment.getPropertySources());
    // Boot's view of the other sources would still show the current values.
    sources.remove("configurationProperties");
    sources.replace(source.getName(), source);
    var resolver = new AbstractEnvironment(sources) {};
    ConfigurationPropertySources.attach(resolver);
    var conversions = new ApplicationConversionService();
    ApplicationConversionService.addBeans(conversions, beans, ConfigurationPropertiesBinding.VALUE);
    Binder binder =
        new Binder(
            ConfigurationPropertySources.from(sources),
            new PropertySourcesPlaceholdersResolver(sources),
            conversions,
            beans::copyRegisteredEditorsTo);
    Map<String, String> fixed = new TreeMap<>();
    Optional<String> unbound = Optional.empty();
    for (String bean : beans.getBeanDefinitionNames()) {
      if (beans.getBeanDefinition(bean).isAbstract()) {
        continue;
      }
      // Any other bean reads the values again when it is created.
      Map<String, String> read = beans.containsSingleton(bean) ? fixed : new HashMap<>();
      try {
        bind(
            bean,
            source,
            binder,
            (name, text) -> read.put(name, resolver.resolvePlaceholders(text)));
        for (InjectedValue value : InjectedValue.of(beans, bean)) {
          Optional<String> text = value.resolve(resolver, beans.getTypeConverter());
          text.ifPresent(resolved -> read.put(value.name(), resolved));
          unbound = unbound.or(() -> Optional.of(value.name()).filter(name -> text.isEmpty()));
        }
      } catch (BindException failure) {
        unbound = unbound.or(() -> Optional.of(failure.getName().toString()));
      }
    }
    return new Result(unbound, fixed);
  }

  /** {@code once} gets each property that a constructor takes, with its text. */
  private void bind(
      String bean, ConfigSource source, Binder binder, BiConsumer<String, String> once) {
    var properties = beans.findAnnotationOnBean(bean, ConfigurationProperties.class, false);
    if (properties == null || properties.ignoreInvalidFields() || !sets(source, properties)) {
      return;
    }
    Class<?> type = beans.getType(bean, false);
    if (type == null) {
      return;
    }
    BindMethod method =
        beans.getBeanDefinition(bean).getAttribute(BindMethod.class.getName())
                instanceof BindMethod known
            ? known
            : BindMethod.JAVA_BEAN;
    BindHandler handler =
        new BoundPropertiesTrackingBindHandler(
            property -> {
              if (method == BindMethod.VALUE_OBJECT) {
                once.accept(property.getName().toString(), String.valueOf(property.getValue()));
              }
            });
    handler = new IgnoreTopLevelConverterNotFoundBindHandler(handler);
    if (!properties.ignoreUnknownFields()) {
      handler = new NoUnboundElementsBindHandler(handler, new UnboundElementsSourceFilter());
    }
    if (beans.findAnnotationOnBean(bean, Validated.class, false) != null
        && ClassUtils.isPresent("jakarta.validation.Validator", beans.getBeanClassLoader())) {
      handler = new ValidationBindHandler(handler, validator.get());
    }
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
