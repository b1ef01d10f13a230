package io.quorate.spring;

import static java.util.Objects.requireNonNullElse;
import static org.springframework.core.annotation.AnnotatedElementUtils.findMergedAnnotation;

import io.quorate.Claim;
import io.quorate.QueueOptions;
import io.quorate.WorkQueue;
import io.quorate.WorkerOptions;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.util.ReflectionUtils;

/** Makes a job of each {@link QueueWorker} method. It has no order, so it sees a bean's proxies. */
final class QueueWorkerProcessor implements DestructionAwareBeanPostProcessor {
  private static final Map<List<Class<?>>, Function<Claim, Object>> ARGUMENTS =
      Map.of(
          List.of(Claim.class), claim -> claim,
          List.of(String.class), claim -> claim.value().toString(),
          List.of(byte[].class), claim -> claim.value().toByteArray());

  private final ConfigurableListableBeanFactory beans;
  private final JobMethods attributes;
  private volatile Jobs jobs;

  QueueWorkerProcessor(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
    attributes = new JobMethods(new EmbeddedValueResolver(beans));
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (!(bean instanceof AopInfrastructureBean)) {
      workersOf(bean).forEach((method, worker) -> add(worker, method, bean, name));
    }
    return bean;
  }

  @Override
  public boolean requiresDestruction(Object bean) {
    return jobs != null && jobs.hasJobsOf(bean);
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    jobs.removeJobsOf(bean);
  }

  private static Map<Method, QueueWorker> workersOf(Object bean) {
    Class<?> type = AopProxyUtils.ultimateTargetClass(bean);
    MethodIntrospector.MetadataLookup<QueueWorker> lookup =
        method -> findMergedAnnotation(method, QueueWorker.class);
    return AnnotationUtils.isCandidateClass(type, QueueWorker.class)
        ? MethodIntrospector.selectMethods(type, lookup)
        : Map.of();
  }

  private void add(QueueWorker worker, Method method, Object bean, String beanName) {
    try {
      JobMethods.requireBlocking(AopProxyUtils.ultimateTargetClass(bean), method);
      Function<Claim, Object> argument = ARGUMENTS.get(List.of(method.getParameterTypes()));
      if (argument == null) {
        throw new IllegalArgumentException("give it one parameter: a String, a byte[] or a Claim");
      }
      Method invocable = AopUtils.selectInvocableMethod(method, bean.getClass());
      ReflectionUtils.makeAccessible(invocable);
      WorkQueue.Job job =
          claim ->
              Jobs.call(() -> ReflectionUtils.invokeMethod(invocable, bean, argument.apply(claim)));
      String name = attributes.text(worker.value()).orElse("");
      var options = new QueueOptions();
      attributes.duration(worker.ttl()).ifPresent(options::ttl);
      attributes.limits(worker.maxHold()).ifPresent(options::limits);
      attributes.count(worker.maxDeliveries()).ifPresent(options::maxDeliveries);
      var working = new WorkerOptions();
      attributes.count(worker.concurrency()).ifPresent(working::concurrency);
      jobs = beans.getBean(Jobs.BEAN, Jobs.class);
      jobs.add(
          new Jobs.Job(
              bean,
              beanName + "." + method.getName(),
              (client, service) -> {
                WorkQueue queue = client.queue(name, options);
                return () -> queue.runWorker(working, job);
              },
              Duration.ZERO));
    } catch (IllegalArgumentException invalid) {
      // Its other jobs have started.
      beans.destroyBean(requireNonNullElse(AopProxyUtils.getSingletonTarget(bean), bean));
      throw new IllegalStateException(
          "invalid @QueueWorker method %s: %s".formatted(method.getName(), invalid.getMessage()),
          invalid);
    }
  }
}
