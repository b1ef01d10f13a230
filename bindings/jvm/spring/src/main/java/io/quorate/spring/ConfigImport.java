package io.quorate.spring;

import io.quorate.Config;
import io.quorate.ErrorCode;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import java.util.List;
import org.apache.commons.logging.Log;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.boot.context.config.ConfigDataLocation;
import org.springframework.boot.context.config.ConfigDataLocationResolver;
import org.springframework.boot.context.config.ConfigDataLocationResolverContext;
import org.springframework.boot.context.config.ConfigDataResource;
import org.springframework.boot.context.config.Profiles;
import org.springframework.boot.logging.DeferredLogFactory;

/**
 * Loads {@code spring.config.import=quorate:PREFIX} before any bean exists, with a client of its
 * own. {@link ConfigRefresher} applies later changes.
 */
final class ConfigImport
    implements ConfigDataLocationResolver<ConfigImport.Prefix>,
        ConfigDataLoader<ConfigImport.Prefix> {
  private final Log log;

  ConfigImport(DeferredLogFactory logs) {
    log = logs.getLog(ConfigImport.class);
  }

  @Override
  public boolean isResolvable(ConfigDataLocationResolverContext context, ConfigDataLocation at) {
    return at.hasPrefix(ConfigLocation.KEYS) || at.hasPrefix(ConfigLocation.DOCUMENT);
  }

  /**
   * Waits for the profiles, which select a document's sections, and whose files may name other
   * servers.
   */
  @Override
  public List<Prefix> resolve(ConfigDataLocationResolverContext context, ConfigDataLocation at) {
    return List.of();
  }

  @Override
  public List<Prefix> resolveProfileSpecific(
      ConfigDataLocationResolverContext context, ConfigDataLocation at, Profiles profiles) {
    var properties =
        context.getBinder().bindOrCreate(QuorateProperties.PREFIX, QuorateProperties.class);
    ConfigLocation location =
        at.hasPrefix(ConfigLocation.DOCUMENT)
            ? ConfigLocation.document(
                at.getNonPrefixedValue(ConfigLocation.DOCUMENT),
                DocumentProfiles.of(profiles, context.getBinder()))
            : ConfigLocation.keys(at.getNonPrefixedValue(ConfigLocation.KEYS));
    boolean watched = WatchedImports.contains(location.toString(), context.getBinder());
    return List.of(new Prefix(location, at.isOptional(), watched, properties));
  }

  @Override
  public ConfigData load(ConfigDataLoaderContext context, Prefix prefix) {
    if (prefix.watched || !prefix.properties.enabled()) {
      return ConfigData.EMPTY;
    }
    ConfigSource source;
    try (QuorateClient client = prefix.properties.clientBuilder().build();
        Config config = prefix.location.request(client).open()) {
      source = new ConfigSource(prefix.location, config.snapshot());
    } catch (QuorateException failure) {
      boolean isAbsent = failure.retryable() || failure.code() == ErrorCode.NOT_FOUND;
      if (!prefix.optional || !isAbsent) {
        throw failure;
      }
      log.warn("continuing without " + prefix + ": " + failure.getMessage());
      source = new ConfigSource(prefix.location);
    }
    return new ConfigData(
        List.of(source), ConfigData.Option.IGNORE_IMPORTS, ConfigData.Option.IGNORE_PROFILES);
  }

  /** One import. Spring loads equal ones only once. */
  static final class Prefix extends ConfigDataResource {
    private final ConfigLocation location;
    private final boolean optional;
    private final boolean watched;
    private final QuorateProperties properties;

    Prefix(
        ConfigLocation location, boolean optional, boolean watched, QuorateProperties properties) {
      super(optional);
      this.location = location;
      this.optional = optional;
      this.watched = watched;
      this.properties = properties;
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Prefix that && location.equals(that.location);
    }

    @Override
    public int hashCode() {
      return location.hashCode();
    }

    @Override
    public String toString() {
      return location.toString();
    }
  }
}
