package io.quorate.spring;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Map;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.util.ClassUtils;

/** Makes a health indicator for Boot 3, whose classes the starter is not compiled against. */
final class Boot3HealthIndicator implements FactoryBean<Object> {
  static final String INDICATOR = "org.springframework.boot.actuate.health.HealthIndicator";

  private final Class<?> type = ClassUtils.resolveClassName(INDICATOR, getClass().getClassLoader());
  private final QuorateHealth health;

  Boot3HealthIndicator(QuorateHealth health) {
    this.health = health;
  }

  @Override
  public Class<?> getObjectType() {
    return type;
  }

  @Override
  public Object getObject() {
    InvocationHandler handler =
        (proxy, method, arguments) -> {
          if (method.isDefault()) {
            return InvocationHandler.invokeDefault(proxy, method, arguments);
          }
          return switch (method.getName()) {
            case "health" -> check(method.getReturnType());
            case "equals" -> proxy == arguments[0];
            default -> method.invoke(this, arguments);
          };
        };
    return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler);
  }

  private Object check(Class<?> result) throws ReflectiveOperationException {
    QuorateHealth.Report report = health.check();
    Object builder = result.getMethod("status", String.class).invoke(null, report.status());
    builder.getClass().getMethod("withDetails", Map.class).invoke(builder, report.details());
    return builder.getClass().getMethod("build").invoke(builder);
  }
}
