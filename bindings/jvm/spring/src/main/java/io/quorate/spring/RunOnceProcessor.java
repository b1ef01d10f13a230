package io.quorate.spring;

import static java.util.Objects.requireNonNullElse;
import static org.springframework.core.annotation.AnnotatedElementUtils.findMergedAnnotation;

import io.quorate.HoldLimits;
import io.quorate.QuorateClient;
import io.quorate.Schedule;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.TimeZone;
import java.util.function.BiFunction;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;
import org.springframework.scheduling.annotation.Schedules;
import org.springframework.scheduling.annotation.SchedulingConfiguration;
import org.springframework.scheduling.config.CronTask;
import org.springframework.scheduling.config.FixedDelayTask;
import org.springframework.scheduling.config.IntervalTask;
import org.springframework.scheduling.config.ScheduledTask;
import org.springframework.scheduling.config.Task;
import org.springframework.util.ClassUtils;
import org.springframework.util.StringUtils;
import org.springframework.util.StringValueResolver;

/** Spring's processor of {@code @Scheduled}, which gives {@link RunOnce} methods to Quorate. */
final class RunOnceProcessor extends ScheduledAnnotationBeanPostProcessor {
  private static final Logger LOG = LoggerFactory.getLogger(RunOnceProcessor.class);

  private JobMethods attributes = new JobMethods(text -> text);
  private BeanFactory beans;

  /** The proxies that have tasks, by their targets. */
  private final Map<Object, Object> proxies = Collections.synchronizedMap(new IdentityHashMap<>());

  private volatile Jobs jobs;

  /**
   * Takes the place of the processor that {@code @EnableScheduling} has defined. Its bean has a
   * different name in each of Spring 6 and 7.
   */
  static void install(ConfigurableListableBeanFactory beans) {
    for (String name :
        beans.getBeanNamesForType(ScheduledAnnotationBeanPostProcessor.class, true, false)) {
      if (beans instanceof BeanDefinitionRegistry registry
          && registry.containsBeanDefinition(name)
          && SchedulingConfiguration.class
              .getName()
              .equals(registry.getBeanDefinition(name).getFactoryBeanName())) {
        var definition = new RootBeanDefinition(RunOnceProcessor.class);
        definition.setRole(BeanDefinition.ROLE_INFRASTRUCTURE);
        registry.removeBeanDefinition(name);
        registry.registerBeanDefinition(name, definition);
      } else if (!beans.isTypeMatch(name, RunOnceProcessor.class)) {
        LOG.warn("the bean {} processes @Scheduled, and ignores any @RunOnce", name);
      }
    }
  }

  @Override
  public void setEmbeddedValueResolver(StringValueResolver resolver) {
    super.setEmbeddedValueResolver(resolver);
    attributes = new JobMethods(resolver);
  }

  @Override
  public void setBeanFactory(BeanFactory beans) {
    super.setBeanFactory(beans);
    this.beans = beans;
  }

  @Override
  protected void processScheduled(Scheduled scheduled, Method method, Object bean) {
    RunOnce once = findMergedAnnotation(method, RunOnce.class);
    if (once == null) {
      super.processScheduled(scheduled, method, bean);
      return;
    }
    try {
      new Parser()
          .parse(scheduled, method, bean)
          .ifPresent(task -> add(once, scheduled, method, bean, task));
    } catch (IllegalArgumentException invalid) {
      throw new IllegalStateException(
          "invalid @RunOnce method %s: %s".formatted(method.getName(), invalid.getMessage()),
          invalid);
    }
  }

  /** Spring would keep for good the tasks of a bean that fails here, and Spring 6 a proxy's too. */
  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    Object target = requireNonNullElse(AopProxyUtils.getSingletonTarget(bean), bean);
    try {
      super.postProcessAfterInitialization(bean, name);
    } catch (RuntimeException failure) {
      postProcessBeforeDestruction(bean, name);
      postProcessBeforeDestruction(target, name);
      throw failure;
    }
    if (target != bean && super.requiresDestruction(bean)) {
      proxies.put(target, bean);
    }
    return bean;
  }

  @Override
  public boolean requiresDestruction(Object bean) {
    return super.requiresDestruction(proxies.getOrDefault(bean, bean))
        || jobs != null && jobs.hasJobsOf(bean);
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    super.postProcessBeforeDestruction(requireNonNullElse(proxies.remove(bean), bean), name);
    if (jobs != null) {
      jobs.removeJobsOf(bean);
    }
  }

  private void add(RunOnce once, Scheduled scheduled, Method method, Object bean, Task task) {
    Class<?> type = ClassUtils.getUserClass(AopProxyUtils.ultimateTargetClass(bean));
    JobMethods.requireBlocking(type, method);
    if (!(task instanceof CronTask || task instanceof IntervalTask)) {
      throw new IllegalArgumentException("its @Scheduled needs cron, fixedRate or fixedDelay");
    }
    String name =
        attributes.text(once.name()).orElse(type.getSimpleName() + "." + method.getName())
            + suffix(scheduled, method);
    Optional<Duration> ttl = attributes.duration(once.ttl());
    Optional<HoldLimits> limits = attributes.limits(once.maxHold());
    BiFunction<QuorateClient, String, Runnable> loop =
        (client, service) -> {
          Schedule schedule = schedule(client, service + "/" + name, scheduled, task);
          ttl.ifPresent(schedule::ttl);
          limits.ifPresent(schedule::limits);
          schedule.validate();
          return () -> schedule.run(run -> Jobs.call(task.getRunnable()));
        };
    Duration delay =
        task instanceof IntervalTask periodic ? periodic.getInitialDelayDuration() : Duration.ZERO;
    jobs = beans.getBean(Jobs.BEAN, Jobs.class);
    jobs.add(new Jobs.Job(bean, name, loop, delay));
  }

  private Schedule schedule(QuorateClient client, String name, Scheduled scheduled, Task task) {
    if (task instanceof IntervalTask periodic) {
      Schedule schedule = client.schedule(name, periodic.getIntervalDuration().toMillis() + "ms");
      // A time that a long run has missed would otherwise follow that run without any delay.
      return task instanceof FixedDelayTask ? schedule.grace(Duration.ZERO) : schedule;
    }
    TimeZone zone =
        attributes
            .text(scheduled.zone())
            .map(StringUtils::parseTimeZoneString)
            .orElse(TimeZone.getDefault());
    return client
        .schedule(name, SpringCron.translate(((CronTask) task).getExpression()))
        .zone(SpringCron.zoneName(zone.toZoneId()));
  }

  /** Each further {@code @Scheduled} of a method is a job of its own, with a number from 2. */
  private static String suffix(Scheduled scheduled, Method method) {
    var all =
        AnnotatedElementUtils.getMergedRepeatableAnnotations(
            method, Scheduled.class, Schedules.class);
    int index = all.stream().toList().indexOf(scheduled);
    return index > 0 ? "-" + (index + 1) : "";
  }

  /** Reads an annotation by Spring's own rules. It has no scheduler, so its task never starts. */
  private final class Parser extends ScheduledAnnotationBeanPostProcessor {
    /** That of the enclosing processor has the application's observation registry. */
    @Override
    protected Runnable createRunnable(Object target, Method method, String qualifier) {
      return RunOnceProcessor.this.createRunnable(target, method, qualifier);
    }

    /** Empty for a disabled cron expression. */
    Optional<Task> parse(Scheduled scheduled, Method method, Object bean) {
      setEmbeddedValueResolver(attributes.placeholders());
      processScheduled(scheduled, method, bean);
      return getScheduledTasks().stream().map(ScheduledTask::getTask).findAny();
    }
  }
}
