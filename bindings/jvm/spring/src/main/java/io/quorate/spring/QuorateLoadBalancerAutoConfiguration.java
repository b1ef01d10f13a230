package io.quorate.spring;

import io.opentelemetry.api.OpenTelemetry;
import io.quorate.QuorateClient;
import io.quorate.adapter.Caller;
import io.quorate.adapter.OpenTelemetryTracing;
import io.quorate.adapter.Tracing;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.cloud.client.ConditionalOnDiscoveryEnabled;
import org.springframework.cloud.client.loadbalancer.LoadBalancerAutoConfiguration;
import org.springframework.cloud.client.loadbalancer.LoadBalancerRequestTransformer;
import org.springframework.cloud.client.loadbalancer.RestTemplateCustomizer;
import org.springframework.cloud.client.loadbalancer.reactive.LoadBalancerClientRequestTransformer;
import org.springframework.cloud.loadbalancer.annotation.LoadBalancerClients;
import org.springframework.cloud.openfeign.loadbalancer.LoadBalancerFeignRequestTransformer;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Primary;
import org.springframework.http.HttpHeaders;
import org.springframework.web.reactive.function.client.WebClient;

/**
 * Puts picks and reports behind {@code @LoadBalanced} and Spring Cloud LoadBalancer. The clients of
 * Spring Framework and OpenFeign get interceptors of their own, because Spring Cloud's cannot apply
 * a policy's retries and timeouts.
 */
@AutoConfiguration(
    after = QuorateAutoConfiguration.class,
    before = LoadBalancerAutoConfiguration.class)
@ConditionalOnClass(HttpHeaders.class)
@ConditionalOnDiscoveryEnabled
@ConditionalOnBooleanProperty(
    name = {
      "quorate.enabled",
      "quorate.load-balancer.enabled",
      "spring.cloud.loadbalancer.enabled"
    },
    matchIfMissing = true)
@LoadBalancerClients(defaultConfiguration = ServiceBalancerConfiguration.class)
public final class QuorateLoadBalancerAutoConfiguration {
  QuorateLoadBalancerAutoConfiguration() {}

  @Bean
  Caller quorateCaller(
      QuorateClient client, QuorateProperties properties, ObjectProvider<Tracing> tracing) {
    return new Caller(
        client, properties.loadBalancer().retries(), tracing.getIfAvailable(Tracing::global));
  }

  @Bean
  Exchanges quorateExchanges(Caller caller) {
    return new Exchanges(caller);
  }

  @Bean
  PickReporter quoratePickReporter() {
    return new PickReporter();
  }

  @Bean
  @Primary
  BlockingInterceptor quorateBlockingInterceptor(
      Exchanges exchanges, ObjectProvider<LoadBalancerRequestTransformer> transformers) {
    return new BlockingInterceptor(exchanges, transformers.orderedStream().toList());
  }

  @Bean
  @SuppressWarnings("removal") // Applications still use RestTemplate.
  RestTemplateCustomizer quorateRestTemplateCustomizer(BlockingInterceptor interceptor) {
    return template -> template.getInterceptors().add(interceptor);
  }

  /** Spring Cloud Gateway on Spring MVC sends with a client of its own, past all interceptors. */
  @Bean
  static BeanPostProcessor quorateGatewayTransport() {
    return new BeanPostProcessor() {
      @Override
      public Object postProcessBeforeInitialization(Object bean, String name) {
        boolean sends = bean.getClass().getSimpleName().equals("RestClientProxyExchange");
        return sends ? Transports.strip(bean) : bean;
      }
    };
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(WebClient.class)
  static class Reactive {
    @Bean
    @Primary
    ReactiveInterceptor quorateReactiveInterceptor(
        Exchanges exchanges, ObjectProvider<LoadBalancerClientRequestTransformer> transformers) {
      return new ReactiveInterceptor(exchanges, transformers.orderedStream().toList());
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(LoadBalancerFeignRequestTransformer.class)
  static class Feign {
    @Bean
    static FeignSender.Installer quorateFeignInstaller(BeanFactory beans) {
      return new FeignSender.Installer(beans);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(OpenTelemetry.class)
  static class Spans {
    @Bean
    @ConditionalOnMissingBean
    Tracing quorateTracing(ObjectProvider<OpenTelemetry> beans) {
      OpenTelemetry openTelemetry = beans.getIfUnique();
      return openTelemetry == null ? Tracing.global() : new OpenTelemetryTracing(openTelemetry);
    }
  }
}
