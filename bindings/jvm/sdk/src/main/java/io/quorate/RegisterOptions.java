package io.quorate;

import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** What an instance publishes besides its address. Each setter changes and returns this object. */
public final class RegisterOptions {
  private final Map<String, String> metadata = new HashMap<>();
  private @Nullable String id;
  private int weight = 100;
  private String zone = "";
  private String version = "";
  private InstanceStatus status = InstanceStatus.UP;
  private Duration ttl = Duration.ofSeconds(10);

  /** The default options. */
  public RegisterOptions() {}

  /** An id that is unique within the service; the address by default. */
  public RegisterOptions id(String id) {
    this.id = requireNonNull(id, "id");
    return this;
  }

  /** The relative share of the calls, 0 to 65535; 100 by default. */
  public RegisterOptions weight(int weight) {
    this.weight = weight;
    return this;
  }

  /** The zone that the instance runs in. */
  public RegisterOptions zone(String zone) {
    this.zone = requireNonNull(zone, "zone");
    return this;
  }

  /** The program's version. */
  public RegisterOptions version(String version) {
    this.version = requireNonNull(version, "version");
    return this;
  }

  /** Adds a label. */
  public RegisterOptions metadata(String key, String value) {
    metadata.put(requireNonNull(key, "key"), requireNonNull(value, "value"));
    return this;
  }

  /** Adds labels. */
  public RegisterOptions metadata(Map<String, String> metadata) {
    this.metadata.putAll(Map.copyOf(metadata));
    return this;
  }

  /** The initial status; {@code UP} by default. */
  public RegisterOptions status(InstanceStatus status) {
    this.status = requireNonNull(status, "status");
    return this;
  }

  /** How long the instance stays if the program vanishes, 1 s to 1 h; 10 s by default. */
  public RegisterOptions ttl(Duration ttl) {
    this.ttl = requireNonNull(ttl, "ttl");
    return this;
  }

  Instance instance(String address) {
    requireNonNull(address, "address");
    return new Instance(
        id == null ? address : id, address, weight, zone, version, metadata, status, ttl, 0);
  }
}
