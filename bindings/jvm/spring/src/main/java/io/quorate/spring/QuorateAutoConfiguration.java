package io.quorate.spring;

import io.quorate.ClientBuilder;
import io.quorate.QuorateClient;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnExpression;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.availability.ApplicationAvailability;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.cloud.client.CommonsClientAutoConfiguration;
import org.springframework.cloud.client.ConditionalOnBlockingDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnReactiveDiscoveryEnabled;
import org.springframework.cloud.client.ReactiveCommonsClientAutoConfiguration;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import org.springframework.cloud.client.serviceregistry.ServiceRegistry;
import org.springframework.cloud.client.serviceregistry.ServiceRegistryAutoConfiguration;
import org.springframework.cloud.context.scope.refresh.RefreshScope;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.Ordered;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;

/** The client, and the beans of discovery, registration, jobs, live configuration and health. */
@AutoConfiguration(
    before = {
      CommonsClientAutoConfiguration.class,
      ReactiveCommonsClientAutoConfiguration.class,
      ServiceRegistryAutoConfiguration.class
    })
@ConditionalOnBooleanProperty(name = "quorate.enabled", matchIfMissing = true)
@EnableConfigurationProperties(QuorateProperties.class)
public final class QuorateAutoConfiguration {
  QuorateAutoConfiguration() {}

  @Bean
  @ConditionalOnMissingBean
  QuorateClient quorateClient(QuorateProperties properties, Environment environment) {
    ClientBuilder builder = properties.clientBuilder();
    boolean named =
        properties.service() != null || environment.containsProperty("spring.application.name");
    if (properties.caller() == null && named) {
      builder.caller(properties.serviceName(environment));
    }
    return builder.build();
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnDiscoveryEnabled
  @ConditionalOnBlockingDiscoveryEnabled
  static class Discovery {
    @Bean
    DiscoveryClient quorateDiscoveryClient(QuorateClient client) {
      return new QuorateDiscoveryClient(client);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnDiscoveryEnabled
  @ConditionalOnReactiveDiscoveryEnabled
  static class ReactiveDiscovery {
    @Bean
    ReactiveDiscoveryClient quorateReactiveDiscoveryClient(QuorateClient client) {
      return new QuorateReactiveDiscoveryClient(client);
    }
  }

  @Bean
  QuorateRegistration quorateRegistration(
      QuorateClient client, QuorateProperties properties, ConfigurableApplicationContext context) {
    return new QuorateRegistration(
        client, properties, context.getEnvironment(), ActuatorHealth.of(context));
  }

  @Bean
  ServiceRegistry<QuorateRegistration> quorateServiceRegistry() {
    return new QuorateServiceRegistry();
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnDiscoveryEnabled
  @ConditionalOnBooleanProperty(
      name = {
        "quorate.registration.enabled",
        "spring.cloud.service-registry.auto-registration.enabled"
      },
      matchIfMissing = true)
  static class Registering {
    @Bean
    AutoRegistration quorateAutoRegistration(
        QuorateRegistration registration,
        ConfigurableApplicationContext context,
        ObjectProvider<ApplicationAvailability> availability) {
      // Its health must show the readiness at the first check, so it has to get the event first.
      availability.getIfUnique();
      return new AutoRegistration(registration, context);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
  static class ServletDraining {
    @Bean
    FilterRegistrationBean<ServletDrain> quorateDrain(QuorateRegistration registration) {
      var filter = new FilterRegistrationBean<>(new ServletDrain(registration));
      filter.setOrder(Ordered.HIGHEST_PRECEDENCE);
      return filter;
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.REACTIVE)
  static class ReactiveDraining {
    @Bean
    ReactiveDrain quorateDrain(QuorateRegistration registration, Environment environment) {
      return new ReactiveDrain(
          registration, environment.getProperty("server.http2.enabled", Boolean.class, false));
    }
  }

  @Bean
  static BeanFactoryPostProcessor quorateRunOnce() {
    return RunOnceProcessor::install;
  }

  @Bean(Jobs.BEAN)
  static Jobs quorateJobs(
      ObjectProvider<QuorateClient> client,
      ObjectProvider<QuorateProperties> properties,
      ObjectProvider<Environment> environment) {
    return new Jobs(
        client::getObject, () -> properties.getObject().serviceName(environment.getObject()));
  }

  @Bean
  static QueueWorkerProcessor quorateQueueWorkers(ConfigurableListableBeanFactory beans) {
    return new QueueWorkerProcessor(beans);
  }

  @Bean
  static RefreshedBeans quorateRefreshedBeans(ConfigurableListableBeanFactory beans) {
    return new RefreshedBeans(beans);
  }

  @Bean
  static LastGoodConfig quorateLastGoodConfig(
      ConfigurableListableBeanFactory beans, ConfigurableEnvironment environment) {
    return new LastGoodConfig(beans, environment);
  }

  @Bean
  ConfigRefresher quorateConfigRefresher(
      QuorateClient client,
      ConfigurableApplicationContext context,
      ObjectProvider<RefreshScope> scope,
      RefreshedBeans refreshed,
      LastGoodConfig lastGood) {
    return new ConfigRefresher(client, context, scope, refreshed, lastGood);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(HealthIndicator.class)
  static class Boot4Health {
    @Bean
    @ConditionalOnEnabledHealthIndicator("quorate")
    HealthIndicator quorateHealthIndicator(
        QuorateClient client, QuorateRegistration registration, ConfigRefresher refresher) {
      var health = new QuorateHealth(client, registration, refresher);
      return () -> {
        QuorateHealth.Report report = health.check();
        return Health.status(report.status()).withDetails(report.details()).build();
      };
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = Boot3HealthIndicator.INDICATOR)
  @ConditionalOnExpression(
      "'${management.health.quorate.enabled:${management.health.defaults.enabled:true}}'"
          + ".equalsIgnoreCase('true')")
  static class Boot3Health {
    @Bean
    Boot3HealthIndicator quorateHealthIndicator(
        QuorateClient client, QuorateRegistration registration, ConfigRefresher refresher) {
      return new Boot3HealthIndicator(new QuorateHealth(client, registration, refresher));
    }
  }
}
