package io.quorate.spring;

import io.quorate.Config;
import io.quorate.ConfigSnapshot;
import io.quorate.QuorateClient;
import java.util.HashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.cloud.context.scope.refresh.RefreshScope;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.env.MutablePropertySources;

/**
 * Keeps the imported prefixes current: each change replaces its property source as a whole, and
 * rebinds the beans. It is undone if a bean rejects it.
 */
final class ConfigRefresher implements SmartLifecycle {
  private static final Logger LOG = LoggerFactory.getLogger(ConfigRefresher.class);

  private final QuorateClient client;
  private final ConfigurableApplicationContext context;
  private final ObjectProvider<RefreshScope> scope;
  private final MutablePropertySources sources;
  private final Map<String, Supplier<String>> states = new ConcurrentHashMap<>();
  private volatile @Nullable ExecutorService watchers;

  ConfigRefresher(
      QuorateClient client,
      ConfigurableApplicationContext context,
      ObjectProvider<RefreshScope> scope) {
    this.client = client;
    this.context = context;
    this.scope = scope;
    sources = context.getEnvironment().getPropertySources();
  }

  @Override
  public void start() {
    ExecutorService executor = Executors.newCachedThreadPool(new DaemonThreads("quorate-config"));
    watchers = executor;
    for (var source : sources) {
      if (source instanceof ConfigSource imported) {
        states.put(imported.prefix(), () -> "unavailable");
        executor.execute(() -> watch(imported.prefix()));
      }
    }
  }

  @Override
  public void stop() {
    ExecutorService executor = watchers;
    watchers = null;
    if (executor != null) {
      DaemonThreads.stop(executor);
    }
  }

  @Override
  public boolean isRunning() {
    return watchers != null;
  }

  /** For each prefix, its freshness, or {@code rejected} or {@code unavailable}. */
  Map<String, String> states() {
    Map<String, String> current = new TreeMap<>();
    states.forEach((prefix, state) -> current.put(prefix, state.get()));
    return current;
  }

  private void watch(String prefix) {
    Retrying.untilDone(
        "watch the configuration " + prefix,
        () -> {
          try (Config config = client.config(prefix).open();
              var changes = config.changes()) {
            for (ConfigSnapshot snapshot : changes) {
              boolean accepted = apply(new ConfigSource(prefix, snapshot), snapshot.revision());
              states.put(
                  prefix, () -> accepted ? config.freshness().state().toString() : "rejected");
            }
            return prefix;
          } finally {
            states.put(prefix, () -> "unavailable");
          }
        });
  }

  private synchronized boolean apply(ConfigSource next, long revision) {
    if (!(sources.get(next.getName()) instanceof ConfigSource previous)) {
      return true;
    }
    Set<String> changed = new HashSet<>(previous.getSource().keySet());
    changed.addAll(next.getSource().keySet());
    changed.removeIf(key -> Objects.equals(previous.getProperty(key), next.getProperty(key)));
    if (changed.isEmpty()) {
      return true;
    }
    RuntimeException failure = install(next, changed);
    if (failure == null) {
      scope.ifAvailable(RefreshScope::refreshAll);
      LOG.info("applied revision {} of {}: {} changed", revision, next, changed);
      return true;
    }
    // Only names: the messages may quote a secret.
    String culprit =
        failure.getCause() instanceof BindException unbound
            ? "the property " + unbound.getName()
            : failure.getClass().getName();
    LOG.warn(
        "rejected revision {} of {} because of {}; the last good values stay",
        revision,
        next,
        culprit);
    install(previous, changed);
    return false;
  }

  private @Nullable RuntimeException install(ConfigSource source, Set<String> changed) {
    sources.replace(source.getName(), source);
    try {
      context.publishEvent(new EnvironmentChangeEvent(context, changed));
      return null;
    } catch (RuntimeException failure) {
      return failure;
    }
  }
}
