package io.quorate.spring;

import io.quorate.Config;
import io.quorate.ConfigSnapshot;
import io.quorate.QuorateClient;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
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
 * rebinds the beans. It is skipped if it does not bind, and undone if a listener rejects it.
 */
final class ConfigRefresher implements SmartLifecycle {
  private static final Logger LOG = LoggerFactory.getLogger(ConfigRefresher.class);

  private final QuorateClient client;
  private final ConfigurableApplicationContext context;
  private final ObjectProvider<RefreshScope> scope;
  private final LastGoodConfig lastGood;
  private final MutablePropertySources sources;
  private final Map<String, Supplier<String>> states = new ConcurrentHashMap<>();
  private volatile @Nullable ExecutorService watchers;

  ConfigRefresher(
      QuorateClient client,
      ConfigurableApplicationContext context,
      ObjectProvider<RefreshScope> scope,
      LastGoodConfig lastGood) {
    this.client = client;
    this.context = context;
    this.scope = scope;
    this.lastGood = lastGood;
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
    WatchedImports.record(List.copyOf(states.keySet()), sources);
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
              if (accepted) {
                lastGood.save(client, prefix);
              }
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
    // If the trial rejects the values in force too, only the real binding can decide.
    Optional<String> unbound =
        lastGood
            .unbound(next)
            .filter(name -> !lastGood.unbound(previous).equals(Optional.of(name)));
    if (unbound.isPresent()) {
      logRejection(next, revision, "the property " + unbound.get());
      return false;
    }
    RuntimeException failure = install(next, changed);
    if (failure == null) {
      scope.ifAvailable(RefreshScope::refreshAll);
      LOG.info("applied revision {} of {}: {} changed", revision, next, changed);
      return true;
    }
    logRejection(
        next,
        revision,
        failure.getCause() instanceof BindException cause
            ? "the property " + cause.getName()
            : failure.getClass().getName());
    install(previous, changed);
    return false;
  }

  /** The culprit is only a name: an exception's message may quote a secret. */
  private static void logRejection(ConfigSource source, long revision, String culprit) {
    LOG.warn(
        "rejected revision {} of {} because of {}; the last good values stay",
        revision,
        source,
        culprit);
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
