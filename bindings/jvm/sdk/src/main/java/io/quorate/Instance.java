package io.quorate;

import io.quorate.internal.RawInstance;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * One address that serves a service.
 *
 * @param id unique within its service
 * @param address {@code host:port}
 * @param weight its relative share of the calls, 0 to 65535
 * @param zone where it runs; empty if not set
 * @param version the program's version; empty if not set
 * @param metadata its labels, sorted by key
 * @param status whether it accepts calls
 * @param ttl how long it stays registered without a heartbeat
 * @param revision set by the server; rises with every change
 */
public record Instance(
    String id,
    String address,
    int weight,
    String zone,
    String version,
    Map<String, String> metadata,
    InstanceStatus status,
    Duration ttl,
    long revision) {

  /** Copies the metadata. */
  public Instance {
    metadata = Collections.unmodifiableMap(new TreeMap<>(metadata));
  }

  /** An instance with default options, for {@link ClientBuilder#staticInstances}. */
  public static Instance of(String address) {
    return of(address, new RegisterOptions());
  }

  /** An instance for {@link ClientBuilder#staticInstances}. */
  public static Instance of(String address, RegisterOptions options) {
    return options.instance(address);
  }

  /** The host of the address; an IPv6 address comes without its brackets. */
  public String host() {
    String host = address.substring(0, address.lastIndexOf(':'));
    return host.startsWith("[") ? host.substring(1, host.length() - 1) : host;
  }

  /** The port of the address. */
  public int port() {
    return Integer.parseInt(address.substring(address.lastIndexOf(':') + 1));
  }

  static Instance from(RawInstance raw) {
    return new Instance(
        raw.getId(),
        raw.getAddress(),
        raw.getWeight(),
        raw.getZone(),
        raw.getVersion(),
        raw.getMetadata(),
        Names.parse(InstanceStatus.class, raw.getStatus()),
        Duration.ofNanos(raw.getTtl()),
        raw.getRevision());
  }

  static List<Instance> from(List<RawInstance> raw) {
    return raw.stream().map(Instance::from).toList();
  }

  RawInstance raw() {
    return new RawInstance(
        address,
        id,
        weight,
        zone,
        version,
        metadata,
        status.toString(),
        Native.nanos(ttl),
        revision);
  }
}
