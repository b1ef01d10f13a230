package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Optional;

/**
 * The keys under a prefix, kept current until this or its client is closed. Reads come from memory
 * and never fail. Thread-safe.
 */
public final class Config implements AutoCloseable {
  private final ConfigUpdater updater;

  Config(ConfigUpdater updater) {
    this.updater = updater;
  }

  /** The prefix, with its trailing slash. */
  public String prefix() {
    return updater.raw.prefix();
  }

  /** The current value of a key, which is given without the prefix. */
  public Optional<Bytes> get(String key) {
    return snapshot().get(key);
  }

  /** Like {@link #get}, decoded as UTF-8. */
  public Optional<String> getString(String key) {
    return snapshot().getString(key);
  }

  /** All current values. Use one snapshot to read keys that belong together. */
  public ConfigSnapshot snapshot() {
    return requireNonNull(updater.current);
  }

  /** How current the values are. */
  public ConfigFreshness freshness() {
    var raw = (Value.Freshness) updater.raw.freshness();
    return new ConfigFreshness(
        Names.parse(CacheState.class, raw.getState()),
        Duration.ofNanos(raw.getAge()),
        Optional.ofNullable(raw.getFailure()).map(QuorateException::from));
  }

  /** Why the newest values are not in force; empty again once later ones are accepted. */
  public Optional<ConfigRejection> rejection() {
    if (updater.raw.rejection() instanceof Value.Rejection raw) {
      return Optional.of(
          new ConfigRejection(
              raw.getRevision(), Optional.ofNullable(raw.getKey()), raw.getReason()));
    }
    return Optional.empty();
  }

  /** The current snapshot, then each later one. A slow reader skips to the newest. */
  public EventStream<ConfigSnapshot> changes() {
    return new EventStream<>(updater.raw.changes(), ConfigSnapshot::from);
  }

  /** Stops the updates and ends the streams of {@link #changes}. Reads return the last values. */
  @Override
  public void close() {
    updater.raw.stop();
  }

  @Override
  public String toString() {
    return "Config[prefix=" + prefix() + "]";
  }
}
