package io.quorate.spring;

import io.quorate.Config;
import io.quorate.ConfigSnapshot;
import io.quorate.ErrorCode;
import io.quorate.QuorateClient;
import java.util.HashSet;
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
 * rebinds the beans. It is skipped if it does not bind, and undone if a listener or a refreshed
 * bean fails.
 */
final class ConfigRefresher implements SmartLifecycle {
  private static final Logger LOG = LoggerFactory.getLogger(ConfigRefresher.class);

  private final QuorateClient client;
  private final ConfigurableApplicationContext context;
  private final ObjectProvider<RefreshScope> scope;
  private final RefreshedBeans refreshed;
  private final LastGoodConfig lastGood;
  private final MutablePropertySources sources;
  private final Map<ConfigLocation, Supplier<String>> states = new ConcurrentHashMap<>();

  /** The values with which the application has started. */
  private final Map<ConfigLocation, ConfigSource> initial = new ConcurrentHashMap<>();

  private volatile @Nullable ExecutorService watchers;

  ConfigRefresher(
      QuorateClient client,
      ConfigurableApplicationContext context,
      ObjectProvider<RefreshScope> scope,
      RefreshedBeans refreshed,
      LastGoodConfig lastGood) {
    this.client = client;
    this.context = context;
    this.scope = scope;
    this.refreshed = refreshed;
    this.lastGood = lastGood;
    sources = context.getEnvironment().getPropertySources();
  }

  @Override
  public void start() {
    ExecutorService executor = Executors.newCachedThreadPool(new DaemonThreads("quorate-config"));
    watchers = executor;
    for (var source : sources) {
      if (source instanceof ConfigSource imported) {
        states.put(imported.location(), () -> "unavailable");
        ConfigLocation location = imported.location();
        initial.putIfAbsent(location, imported);
        executor.execute(location.isDocument() ? () -> listen(location) : () -> watch(location));
      }
    }
    WatchedImports.record(states.keySet().stream().map(Object::toString).toList(), sources);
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
    states.forEach((location, state) -> current.put(location.label(), state.get()));
    return current;
  }

  private void watch(ConfigLocation location) {
    Retrying.untilDone(
        "watch the configuration " + location,
        () -> {
          try (Config config = location.request(client).open();
              var changes = config.changes()) {
            for (ConfigSnapshot snapshot : changes) {
              var next = new ConfigSource(location, snapshot);
              boolean accepted = apply(next, snapshot.revision()).isEmpty();
              if (accepted) {
                lastGood.save(client, location);
              }
              boolean inUse = accepted && outdated(next).isEmpty();
              states.put(
                  location, () -> inUse ? config.freshness().state().toString() : "rejected");
            }
          } finally {
            states.put(location, () -> "unavailable");
          }
        });
  }

  /** A validator applies each version of a document, so that the server learns of a rejection. */
  private void listen(ConfigLocation location) {
    Retrying.untilDone(
        "watch the configuration " + location,
        // The first version may be rejected, or the document deleted, while the application runs.
        failure ->
            failure.retryable()
                || failure.code() == ErrorCode.FAILED_PRECONDITION
                || failure.code() == ErrorCode.NOT_FOUND,
        () -> {
          try (Config config =
                  location.request(client).validator(values -> accepts(location, values)).open();
              var changes = config.changes()) {
            states.put(
                location,
                () ->
                    config.rejection().isPresent()
                        ? "rejected"
                        : config.freshness().state().toString());
            changes.forEach(accepted -> lastGood.saveImport(client, location));
          } finally {
            states.put(location, () -> "unavailable");
          }
        });
  }

  private boolean accepts(ConfigLocation location, ConfigSnapshot values) {
    var next = new ConfigSource(location, values);
    Optional<String> culprit = apply(next, values.revision());
    if (culprit.isPresent()) {
      throw new IllegalArgumentException("rejected because of " + culprit.get());
    }
    // The version is applied, but a release must not take it for tried.
    Optional<String> outdated = outdated(next);
    if (outdated.isPresent()) {
      throw new IllegalStateException(outdated.get());
    }
    return true;
  }

  /** Why some of the values that were applied are not in use. */
  private synchronized Optional<String> outdated(ConfigSource applied) {
    Optional<String> why =
        lastGood
            .outdated(initial.get(applied.location()), applied)
            .map(
                "a bean reads the property %s only at the start; restart the application"
                    ::formatted);
    why.ifPresent(text -> LOG.warn("{} is only partly in use: {}", applied, text));
    return why;
  }

  /** The culprit, if the values are rejected. */
  private synchronized Optional<String> apply(ConfigSource next, long revision) {
    if (!(sources.get(next.getName()) instanceof ConfigSource previous)) {
      return Optional.empty();
    }
    Set<String> changed = new HashSet<>(previous.getSource().keySet());
    changed.addAll(next.getSource().keySet());
    changed.removeIf(key -> Objects.equals(previous.getProperty(key), next.getProperty(key)));
    if (changed.isEmpty()) {
      return Optional.empty();
    }
    // If the trial rejects the values in force too, only the real binding can decide.
    Optional<String> unbound =
        lastGood
            .unbound(next)
            .filter(name -> !lastGood.unbound(previous).equals(Optional.of(name)));
    if (unbound.isPresent()) {
      return reject(next, revision, "the property " + unbound.get());
    }
    Optional<String> culprit = install(next, changed);
    if (culprit.isEmpty()) {
      LOG.info("applied revision {} of {}: {} changed", revision, next, changed);
      return culprit;
    }
    install(previous, changed);
    return reject(next, revision, culprit.get());
  }

  /** The culprit is only a name: an exception's message may quote a secret. */
  private static Optional<String> reject(ConfigSource source, long revision, String culprit) {
    LOG.warn(
        "rejected revision {} of {} because of {}; the last good values stay",
        revision,
        source,
        culprit);
    return Optional.of(culprit);
  }

  /** The culprit, if a bean does not take the values. */
  private Optional<String> install(ConfigSource source, Set<String> changed) {
    sources.replace(source.getName(), source);
    try {
      context.publishEvent(new EnvironmentChangeEvent(context, changed));
      scope.ifAvailable(RefreshScope::refreshAll);
      return refreshed.create().map(name -> "the bean " + name);
    } catch (RuntimeException failure) {
      return Optional.of(
          failure.getCause() instanceof BindException cause
              ? "the property " + cause.getName()
              : failure.getClass().getName());
    }
  }
}
