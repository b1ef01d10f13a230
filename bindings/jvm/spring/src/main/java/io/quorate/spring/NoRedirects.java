package io.quorate.spring;

import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.net.HttpURLConnection;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.SimpleInstantiationStrategy;
import org.springframework.boot.http.client.ClientHttpRequestFactoryBuilder;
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
        Class<?> type = ClientHttpRequestFactoryBuilder.class;
        return Proxy.newProxyInstance(
            type.getClassLoader(),
            new Class<?>[] {type},
            (proxy, method, arguments) -> invoke(builder, proxy, method, arguments));
      }
      return bean;
    }

    /** By reflection, because Boot 3 and Boot 4 have different classes for the settings. */
    private static @Nullable Object invoke(
        Object builder, Object proxy, Method method, Object[] arguments) throws Throwable {
      if (method.isDefault()) {
        return InvocationHandler.invokeDefault(proxy, method, arguments);
      }
      Method creating = SimpleInstantiationStrategy.getCurrentlyInvokedFactoryMethod();
      if (Modifier.isAbstract(method.getModifiers())
          && creating != null
          && AnnotatedElementUtils.hasAnnotation(creating, LoadBalanced.class)) {
        arguments[0] = withoutRedirects(method.getParameterTypes()[0], arguments[0]);
      }
      return ReflectionUtils.invokeMethod(method, builder, arguments);
    }

    private static Object withoutRedirects(Class<?> type, @Nullable Object settings)
        throws ReflectiveOperationException {
      Class<?> choices = type.getMethod("redirects").getReturnType();
      Object none = choices.getField("DONT_FOLLOW").get(null);
      Object given = settings == null ? type.getMethod("defaults").invoke(null) : settings;
      return type.getMethod("withRedirects", choices).invoke(given, none);
    }
  }
}
