package io.quorate.spring;

import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.cloud.context.scope.refresh.RefreshScopeRefreshedEvent;
import org.springframework.context.ApplicationListener;

/**
 * Creates the {@code @RefreshScope} beans again after each refresh. Spring would wait for their
 * next use, which never comes for a bean that only has jobs.
 */
final class RefreshedBeans
    implements BeanPostProcessor, ApplicationListener<RefreshScopeRefreshedEvent> {
  private static final Logger LOG = LoggerFactory.getLogger(RefreshedBeans.class);

  private final ConfigurableListableBeanFactory beans;
  private final Set<String> created = ConcurrentHashMap.newKeySet();

  RefreshedBeans(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (beans.containsBeanDefinition(name)
        && "refresh".equals(beans.getBeanDefinition(name).getScope())) {
      created.add(name);
    }
    return bean;
  }

  @Override
  public void onApplicationEvent(RefreshScopeRefreshedEvent event) {
    create().ifPresent(name -> LOG.warn("cannot create the bean {} after a refresh", name));
  }

  /** Creates those that are missing, and returns the name of one that fails. */
  Optional<String> create() {
    Optional<String> failed = Optional.empty();
    for (String name : created) {
      try {
        beans.getBean(name);
      } catch (BeansException failure) {
        boolean hasProxy = ScopedProxyUtils.isScopedTarget(name);
        failed = Optional.of(hasProxy ? ScopedProxyUtils.getOriginalBeanName(name) : name);
      }
    }
    return failed;
  }
}
