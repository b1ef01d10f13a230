package io.quorate.spring;

import java.io.IOException;
import java.lang.reflect.Method;
import java.net.HttpURLConnection;
import java.util.Objects;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.SimpleInstantiationStrategy;
import org.springframework.boot.http.client.ClientHttpRequestFactoryBuilder;
import org.springframework.boot.http.client.HttpClientSettings;
import org.springframework.boot.http.client.HttpRedirects;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.http.client.InterceptingClientHttpRequestFactory;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.util.ReflectionUtils;

/**
 * Turns redirects off in the transports of load-balanced clients. An HTTP library follows them
 * below the interceptors, so it would take the caller's name, the baggage and the trace to any
 * host.
 */
final class NoRedirects {
  private NoRedirects() {}

  /** For the default transport of a {@code RestTemplate}, whose settings stay. */
  @SuppressWarnings("removal") // Applications still use RestTemplate.
  static void apply(org.springframework.web.client.RestTemplate template) {
    ClientHttpRequestFactory factory = template.getRequestFactory();
    if (factory instanceof InterceptingClientHttpRequestFactory intercepting) {
      factory = intercepting.getDelegate();
    }
    if (factory.getClass() == SimpleClientHttpRequestFactory.class) {
      var replacement =
          new SimpleClientHttpRequestFactory() {
            @Override
            protected void prepareConnection(HttpURLConnection connection, String method)
                throws IOException {
              super.prepareConnection(connection, method);
              connection.setInstanceFollowRedirects(false);
            }
          };
      ReflectionUtils.shallowCopyFieldState(factory, replacement);
      template.setRequestFactory(replacement);
    }
  }

  /** For the transports that Boot builds within a {@code @LoadBalanced} bean's method. */
  record InBoot(ConfigurableListableBeanFactory beans) implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
      // A bean that is declared with a narrower type has to keep it.
      if (bean instanceof ClientHttpRequestFactoryBuilder<?> builder
          && beans.containsBeanDefinition(name)
          && beans.getMergedBeanDefinition(name).getResolvableType().toClass()
              == ClientHttpRequestFactoryBuilder.class) {
        return (ClientHttpRequestFactoryBuilder<ClientHttpRequestFactory>)
            settings -> builder.build(adjust(settings));
      }
      return bean;
    }

    private static @Nullable HttpClientSettings adjust(@Nullable HttpClientSettings settings) {
      Method creating = SimpleInstantiationStrategy.getCurrentlyInvokedFactoryMethod();
      return creating != null && AnnotatedElementUtils.hasAnnotation(creating, LoadBalanced.class)
          ? Objects.requireNonNullElseGet(settings, HttpClientSettings::defaults)
              .withRedirects(HttpRedirects.DONT_FOLLOW)
          : settings;
    }
  }
}
