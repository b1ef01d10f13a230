package io.quorate.spring;

import static java.util.Objects.requireNonNullElse;
import static org.springframework.core.annotation.AnnotatedElementUtils.findMergedAnnotation;
import static org.springframework.core.annotation.AnnotatedElementUtils.hasAnnotation;
import static org.springframework.scheduling.config.TaskManagementConfigUtils.SCHEDULED_ANNOTATION_PROCESSOR_BEAN_NAME;

import io.quorate.HoldLimits;
import io.quorate.QuorateClient;
import io.quorate.Schedule;
import java.lang.reflect.Method;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Optional;
import java.util.TimeZone;
import java.util.function.Function;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;
import org.springframework.scheduling.annotation.Schedules;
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
  private StringValueResolver placeholders = text -> text;
  private BeanFactory beans;
  private volatile RunOnceJobs jobs;

  /** Takes the place of the processor that {@code @EnableScheduling} has defined. */
  static void install(BeanDefinitionRegistry registry) {
    if (registry.containsBeanDefinition(SCHEDULED_ANNOTATION_PROCESSOR_BEAN_NAME)) {
      var definition = new RootBeanDefinition(RunOnceProcessor.class);
      definition.setRole(BeanDefinition.ROLE_INFRASTRUCTURE);
      registry.removeBeanDefinition(SCHEDULED_ANNOTATION_PROCESSOR_BEAN_NAME);
      registry.registerBeanDefinition(SCHEDULED_ANNOTATION_PROCESSOR_BEAN_NAME, definition);
    }
  }

  @Override
  public void setEmbeddedValueResolver(StringValueResolver resolver) {
    super.setEmbeddedValueResolver(resolver);
    placeholders = resolver;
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

  @Override
  public boolean requiresDestruction(Object bean) {
    return super.requiresDestruction(bean) || jobs != null && jobs.hasJobsOf(bean);
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    super.postProcessBeforeDestruction(bean, name);
    if (jobs != null) {
      jobs.removeJobsOf(bean);
    }
  }

  private void add(RunOnce once, Scheduled scheduled, Method method, Object bean, Task task) {
    Class<?> type = ClassUtils.getUserClass(AopProxyUtils.ultimateTargetClass(bean));
    if (KotlinDetector.isSuspendingFunction(method)
        || ReactiveAdapterRegistry.getSharedInstance().getAdapter(method.getReturnType()) != null
        || hasAnnotation(method, Async.class)
        || hasAnnotation(type, Async.class)) {
      throw new IllegalArgumentException(
          "it would return before its work has ended; make it a blocking method without @Async");
    }
    if (!(task instanceof CronTask || task instanceof IntervalTask)) {
      throw new IllegalArgumentException("its @Scheduled needs cron, fixedRate or fixedDelay");
    }
    String service =
        beans.getBean(QuorateProperties.class).serviceName(beans.getBean(Environment.class));
    String own = resolve(once.name()).orElse(type.getSimpleName() + "." + method.getName());
    String name = service + "/" + own + suffix(scheduled, method);
    Optional<Duration> ttl = duration(once.ttl());
    Optional<HoldLimits> limits = duration(once.maxHold()).map(new HoldLimits()::maxHold);
    Function<QuorateClient, Schedule> define =
        client -> {
          Schedule schedule = schedule(client, name, scheduled, task);
          ttl.ifPresent(schedule::ttl);
          limits.ifPresent(schedule::limits);
          return schedule;
        };
    Duration delay =
        task instanceof IntervalTask periodic ? periodic.getInitialDelayDuration() : Duration.ZERO;
    jobs = beans.getBean(RunOnceJobs.class);
    jobs.add(new RunOnceJobs.Job(bean, name, define, delay, task.getRunnable()));
  }

  private Schedule schedule(QuorateClient client, String name, Scheduled scheduled, Task task) {
    if (task instanceof IntervalTask periodic) {
      Schedule schedule = client.schedule(name, periodic.getIntervalDuration().toMillis() + "ms");
      // A time that a long run has missed would otherwise follow that run without any delay.
      return task instanceof FixedDelayTask ? schedule.grace(Duration.ZERO) : schedule;
    }
    TimeZone zone =
        resolve(scheduled.zone())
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

  private Optional<String> resolve(String text) {
    return Optional.of(requireNonNullElse(placeholders.resolveStringValue(text), ""))
        .filter(resolved -> !resolved.isEmpty());
  }

  private Optional<Duration> duration(String text) {
    return resolve(text)
        .map(resolved -> DurationStyle.detectAndParse(resolved, ChronoUnit.SECONDS));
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
      setEmbeddedValueResolver(placeholders);
      processScheduled(scheduled, method, bean);
      return getScheduledTasks().stream().map(ScheduledTask::getTask).findAny();
    }
  }
}
