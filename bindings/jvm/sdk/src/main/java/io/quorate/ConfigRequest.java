package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.RawClient;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** The options of a live configuration. Each setter changes and returns this object. */
public final class ConfigRequest {
  private final RawClient client;
  private final String prefix;
  private boolean document;
  private boolean json;
  private @Nullable Validator validator;
  private @Nullable Duration timeout;

  /** Checks a snapshot before it takes effect. */
  @FunctionalInterface
  public interface Validator {
    /** Rejects the snapshot by returning false, or by throwing an exception with the reason. */
    boolean accepts(ConfigSnapshot snapshot) throws Exception;
  }

  ConfigRequest(RawClient client, String prefix) {
    this.client = client;
    this.prefix = requireNonNull(prefix, "prefix");
  }

  /**
   * Reads the configuration document {@code NAME} or {@code NAMESPACE/NAME} instead of the keys
   * under a prefix.
   */
  public ConfigRequest document(boolean document) {
    this.document = document;
    return this;
  }

  /**
   * Rejects a snapshot unless all its values are JSON. Decode them with a library of your choice.
   */
  public ConfigRequest json(boolean json) {
    this.json = json;
    return this;
  }

  /**
   * Checks each snapshot; after a rejection, the last accepted one stays in force. Calls never
   * overlap. They run on a background thread, except during a blocking {@link #open}.
   */
  public ConfigRequest validator(Validator validator) {
    this.validator = requireNonNull(validator, "validator");
    return this;
  }

  /** How long opening waits for a server if nothing is cached; the request timeout by default. */
  public ConfigRequest timeout(Duration timeout) {
    this.timeout = requireNonNull(timeout, "timeout");
    return this;
  }

  /**
   * Reads the current values. If no server is reachable or the values are rejected, it starts with
   * the last accepted ones in the client's cache directory.
   *
   * @throws FailedPreconditionException if the values are rejected and none are cached
   */
  public Config open() {
    return start().open();
  }

  /** The asynchronous form of {@link #open}. */
  public CompletableFuture<Config> openAsync() {
    try {
      return start().openAsync();
    } catch (QuorateException failure) {
      return CompletableFuture.failedFuture(failure);
    }
  }

  ConfigUpdater start() {
    return new ConfigUpdater(
        Native.call(
            () ->
                client.config(
                    prefix, document, json, validator != null, Native.nanosOrNull(timeout))),
        validator);
  }
}
