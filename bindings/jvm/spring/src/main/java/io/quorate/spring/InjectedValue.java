package io.quorate.spring;

import java.lang.annotation.Annotation;
import java.lang.reflect.Executable;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import org.springframework.beans.TypeConverter;
import org.springframework.beans.TypeMismatchException;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.core.MethodParameter;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.convert.TypeDescriptor;
import org.springframework.core.env.PropertyResolver;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** A {@code @Value}, or an attribute of a job's annotation, that has placeholders and no SpEL. */
record InjectedValue(String expression, TypeDescriptor type, boolean isCron) {
  private static final TypeDescriptor TEXT = TypeDescriptor.valueOf(String.class);
  private static final Pattern PLACEHOLDER = Pattern.compile("\\$\\{([^:}]+)");

  /** Those of a bean's class and of its factory method. A scoped proxy has none of its own. */
  static List<InjectedValue> of(ConfigurableListableBeanFactory beans, String bean) {
    List<InjectedValue> all = new ArrayList<>();
    Class<?> type = beans.getType(bean, false);
    if (type == null
        || !(beans.getMergedBeanDefinition(bean) instanceof RootBeanDefinition definition)
        || definition.getDecoratedDefinition() != null) {
      return all;
    }
    Class<?> own = ClassUtils.getUserClass(type);
    ReflectionUtils.doWithFields(
        own,
        field -> add(new TypeDescriptor(field), all),
        field -> field.isAnnotationPresent(Value.class));
    Method factory = definition.getResolvedFactoryMethod();
    for (Executable maker :
        factory != null ? List.of(factory) : List.of(own.getDeclaredConstructors())) {
      for (int index = 0; index < maker.getParameterCount(); index++) {
        add(new TypeDescriptor(MethodParameter.forExecutable(maker, index)), all);
      }
    }
    ReflectionUtils.doWithMethods(own, method -> addJob(method, all));
    all.removeIf(value -> !value.expression.contains("${") || value.expression.contains("#{"));
    return all;
  }

  private static void addJob(Method method, List<InjectedValue> all) {
    for (var kind : List.of(Scheduled.class, RunOnce.class, QueueWorker.class)) {
      for (Annotation annotation : method.getAnnotationsByType(kind)) {
        AnnotationUtils.getAnnotationAttributes(annotation)
            .forEach(
                (name, value) ->
                    all.add(new InjectedValue(value.toString(), TEXT, name.equals("cron"))));
      }
    }
  }

  private static void add(TypeDescriptor type, List<InjectedValue> all) {
    Value value = type.getAnnotation(Value.class);
    if (value != null) {
      all.add(new InjectedValue(value.value(), type, false));
    }
  }

  /** The properties' names, without the defaults, which may be secrets. */
  String name() {
    return String.join(
        ", ", PLACEHOLDER.matcher(expression).results().map(found -> found.group(1)).toList());
  }

  /** The text; empty if a property is missing, or the text does not convert. */
  Optional<String> resolve(PropertyResolver properties, TypeConverter converter) {
    try {
      String text = properties.resolveRequiredPlaceholders(expression);
      if (!text.contains("#{")) {
        converter.convertIfNecessary(text, type.getType(), type);
      }
      boolean isSchedule = isCron && !text.isEmpty() && !text.equals(Scheduled.CRON_DISABLED);
      return Optional.of(text)
          .filter(cron -> !isSchedule || CronExpression.isValidExpression(cron));
    } catch (IllegalArgumentException | TypeMismatchException invalid) {
      return Optional.empty();
    }
  }
}
