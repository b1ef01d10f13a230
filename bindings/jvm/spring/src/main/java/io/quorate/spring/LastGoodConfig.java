package io.quorate.spring;

import io.quorate.Config;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.InstantiationAwareBeanPostProcessor;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.ConfigurableEnvironment;

/**
 * Lets an application start with the last imported values that could be bound, if the newest
 * cannot.
 *
 * <p>{@link ConfigImport} runs before any bean is defined, so it cannot check the values. The SDK
 * has a separate cache file for a configuration with a validator, and that file has the good ones.
 */
final class LastGoodConfig implements InstantiationAwareBeanPostProcessor {
  private static final Logger LOG = LoggerFactory.getLogger(LastGoodConfig.class);

  private final ConfigurableEnvironment environment;
  private final TrialBinding trial;
  private final AtomicBoolean checked = new AtomicBoolean();

  LastGoodConfig(ConfigurableListableBeanFactory beans, ConfigurableEnvironment environment) {
    this.environment = environment;
    trial = new TrialBinding(beans, environment);
  }

  /** The name of a property that keeps this source from being bound. */
  Optional<String> unbound(ConfigSource source) {
    return trial.with(source).unbound();
  }

  /** The name of a property that has changed since the start, and that a bean reads only once. */
  Optional<String> outdated(ConfigSource start, ConfigSource now) {
    Map<String, String> used = trial.with(start).fixed();
    Map<String, String> wanted = trial.with(now).fixed();
    Set<String> names = new TreeSet<>(used.keySet());
    names.addAll(wanted.keySet());
    names.removeIf(name -> Objects.equals(used.get(name), wanted.get(name)));
    // A value such as ${random.uuid} differs each time.
    Map<String, String> again = names.isEmpty() ? used : trial.with(start).fixed();
    return names.stream()
        .filter(name -> Objects.equals(used.get(name), again.get(name)))
        .findFirst();
  }

  /** Writes the prefix's newest values to the cache directory, if there is one and they bind. */
  void save(QuorateClient client, ConfigLocation location) {
    if (hasCache()) {
      newestThatBinds(client, location);
    }
  }

  /** Updates the cache file that {@link ConfigImport} reads, for a source that has a validator. */
  void saveImport(QuorateClient client, ConfigLocation location) {
    if (hasCache()) {
      location.request(client).open().close();
    }
  }

  /** Checks the imports before the first ordinary bean is created, when converters can be. */
  @Override
  public @Nullable Object postProcessBeforeInstantiation(Class<?> type, String name) {
    if (!checked.getAndSet(true)) {
      for (var source : environment.getPropertySources()) {
        if (source instanceof ConfigSource imported) {
          unbound(imported).ifPresent(property -> restore(imported, property));
        }
      }
    }
    return null;
  }

  /** Without good values, the start goes on to Spring's own report of the property. */
  private void restore(ConfigSource rejected, String property) {
    try (QuorateClient client = properties().clientBuilder().build()) {
      newestThatBinds(client, rejected.location())
          .ifPresent(
              good -> {
                LOG.warn(
                    "the property {} of {} does not bind; starting with the last good values",
                    property,
                    rejected);
                environment.getPropertySources().replace(good.getName(), good);
              });
    }
  }

  private Optional<ConfigSource> newestThatBinds(QuorateClient client, ConfigLocation location) {
    try (Config config =
        location
            .request(client)
            .validator(values -> unbound(new ConfigSource(location, values)).isEmpty())
            .open()) {
      return Optional.of(new ConfigSource(location, config.snapshot()));
    } catch (QuorateException none) {
      return Optional.empty();
    }
  }

  private boolean hasCache() {
    Object named = properties().cacheDir();
    String directory = String.valueOf(named != null ? named : System.getenv("QUORATE_CACHE_DIR"));
    return !directory.equalsIgnoreCase("off");
  }

  private QuorateProperties properties() {
    return Binder.get(environment).bindOrCreate(QuorateProperties.PREFIX, QuorateProperties.class);
  }
}
