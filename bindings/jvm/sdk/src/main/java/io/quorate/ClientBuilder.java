package io.quorate;

import io.quorate.internal.NativeLibrary;
import io.quorate.internal.RawClient;
import io.quorate.internal.RawInstance;
import io.quorate.internal.RawOptions;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * The options of a {@link QuorateClient}.
 *
 * <p>The options for TLS and authentication default to their environment variables, such as {@code
 * QUORATE_TLS_CA}; an empty string or path means none. Any TLS option, or an {@code https://}
 * address, turns TLS on. Files are read again when they change.
 */
public final class ClientBuilder {
  private List<String> endpoints = List.of();
  private List<String> backupEndpoints = List.of();
  private final Map<String, String> text = new HashMap<>();
  private final Map<String, String> balancer = new HashMap<>();
  private final Map<String, String> selectors = new HashMap<>();
  private final Map<String, List<RawInstance>> staticInstances = new HashMap<>();
  private @Nullable Duration requestTimeout;
  private @Nullable Duration connectTimeout;
  private boolean majority;
  private boolean ignorePolicies;
  private boolean admitWithoutPolicy;
  private boolean closeOnExit = true;

  ClientBuilder() {}

  /**
   * The {@code host:port} of each server of one cluster, in any order; an entry may list several,
   * separated by commas. The default is {@code QUORATE_ENDPOINTS}, or else {@code 127.0.0.1:2379}.
   */
  public ClientBuilder endpoints(String... endpoints) {
    return endpoints(List.of(endpoints));
  }

  /** See {@link #endpoints(String...)}. */
  public ClientBuilder endpoints(Collection<String> endpoints) {
    this.endpoints = List.copyOf(endpoints);
    return this;
  }

  /**
   * The servers of a standby cluster. The client registers in both clusters, discovers from the
   * standby while the primary is unreachable, and uses it for keys and locks once it is promoted.
   * Without endpoints, the default is {@code QUORATE_BACKUP_ENDPOINTS}.
   */
  public ClientBuilder backupEndpoints(String... endpoints) {
    return backupEndpoints(List.of(endpoints));
  }

  /** See {@link #backupEndpoints(String...)}. */
  public ClientBuilder backupEndpoints(Collection<String> endpoints) {
    backupEndpoints = List.copyOf(endpoints);
    return this;
  }

  /** The namespace of services: {@code default}, or without endpoints {@code QUORATE_NAMESPACE}. */
  public ClientBuilder namespace(String namespace) {
    return text("namespace", namespace);
  }

  /**
   * The directory in which services, policies and configuration survive a restart, or {@code off}.
   * The default is {@code QUORATE_CACHE_DIR}, or else {@code quorate} in the user's cache
   * directory.
   */
  public ClientBuilder cacheDir(Path directory) {
    return text("cache_dir", directory);
  }

  /** How long a request may take, including failover; 5 seconds by default. */
  public ClientBuilder requestTimeout(Duration requestTimeout) {
    this.requestTimeout = Objects.requireNonNull(requestTimeout, "requestTimeout");
    return this;
  }

  /** How long connecting to one server may take; 2 seconds by default. */
  public ClientBuilder connectTimeout(Duration connectTimeout) {
    this.connectTimeout = Objects.requireNonNull(connectTimeout, "connectTimeout");
    return this;
  }

  /**
   * How instances are picked: {@code p2c} (the default), {@code weighted_random}, {@code
   * weighted_round_robin} or {@code maglev}.
   */
  public ClientBuilder algorithm(String algorithm) {
    return text("algorithm", algorithm);
  }

  /** Sets a balancer setting by its name in docs/reference/balancer-settings.md. */
  public ClientBuilder balancer(String name, String value) {
    balancer.put(Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
    return this;
  }

  /** Sets a numeric balancer setting, such as {@code panic_threshold}. */
  public ClientBuilder balancer(String name, double value) {
    return balancer(name, Double.toString(value));
  }

  /** Sets a balancer setting that is a time, such as {@code slow_start_window_ms}. */
  public ClientBuilder balancer(String name, Duration value) {
    return balancer(name, Native.nanos(value) / 1e6);
  }

  /** A name for this client in the servers' logs. */
  public ClientBuilder clientName(String name) {
    return text("client_name", name);
  }

  /** Limits the instances that servers send for a service, as in {@code zone=fra-1,subset=20}. */
  public ClientBuilder selector(String service, String selector) {
    selectors.put(
        Objects.requireNonNull(service, "service"), Objects.requireNonNull(selector, "selector"));
    return this;
  }

  /** Makes a registration wait for a majority of its replicas, not only the first. */
  public ClientBuilder majority(boolean majority) {
    this.majority = majority;
    return this;
  }

  /** A PEM file with the CAs of the servers' certificates; the system's roots by default. */
  public ClientBuilder tlsCa(Path file) {
    return text("tls_ca", file);
  }

  /** A PEM file with the client's certificate, for mutual TLS. */
  public ClientBuilder tlsCert(Path file) {
    return text("tls_cert", file);
  }

  /** A PEM file with the key of {@link #tlsCert}. */
  public ClientBuilder tlsKey(Path file) {
    return text("tls_key", file);
  }

  /** The name in the servers' certificates; each endpoint's host by default. */
  public ClientBuilder tlsServerName(String name) {
    return text("tls_server_name", name);
  }

  /** One PEM file with a key, its certificate and the CA. */
  public ClientBuilder credentials(Path file) {
    return text("credentials", file);
  }

  /** The user as whom the client logs in, whenever it needs to. */
  public ClientBuilder user(String user) {
    return text("user", user);
  }

  /** The password of the {@link #user}. */
  public ClientBuilder password(String password) {
    return text("password", password);
  }

  /** A file with the password of the {@link #user}. */
  public ClientBuilder passwordFile(Path file) {
    return text("password_file", file);
  }

  /** A JWT to send instead of logging in. */
  public ClientBuilder token(String token) {
    return text("token", token);
  }

  /** A {@link #credentials} file for the standby cluster, if it has a CA of its own. */
  public ClientBuilder backupCredentials(Path file) {
    return text("backup_credentials", file);
  }

  /**
   * This program's service name, such as {@code web} or {@code shop/web}, for traffic policies and
   * the call graph. The default is {@code QUORATE_CALLER}, or else the first registered service.
   */
  public ClientBuilder caller(String caller) {
    return text("caller", caller);
  }

  /** This program's zone: {@code QUORATE_ZONE}, or else that of the first registered instance. */
  public ClientBuilder zone(String zone) {
    return text("zone", zone);
  }

  /** Picks and admits as if no service had a policy, like {@code QUORATE_IGNORE_POLICIES}. */
  public ClientBuilder ignorePolicies(boolean ignorePolicies) {
    this.ignorePolicies = ignorePolicies;
    return this;
  }

  /** Admits every call while no server is reachable and the disk cache lacks the policy. */
  public ClientBuilder admitWithoutPolicy(boolean admitWithoutPolicy) {
    this.admitWithoutPolicy = admitWithoutPolicy;
    return this;
  }

  /**
   * Whether a JVM shutdown hook closes the client; {@code true} by default. Hooks run concurrently,
   * so turn it off if a hook of yours or of your framework still needs the client.
   */
  public ClientBuilder closeOnExit(boolean closeOnExit) {
    this.closeOnExit = closeOnExit;
    return this;
  }

  /** The instances to use for a service while neither a server nor the disk cache has any. */
  public ClientBuilder staticInstances(String service, List<Instance> instances) {
    staticInstances.put(
        Objects.requireNonNull(service, "service"), instances.stream().map(Instance::raw).toList());
    return this;
  }

  /**
   * Opens the client, which connects in the background.
   *
   * @throws InvalidArgumentException if an option is invalid
   * @throws UnsatisfiedLinkError if the native library cannot be loaded
   */
  public QuorateClient build() {
    NativeLibrary.load();
    Logs.start();
    RawOptions options =
        new RawOptions(
            endpoints,
            backupEndpoints,
            text,
            Native.nanosOrNull(requestTimeout),
            Native.nanosOrNull(connectTimeout),
            majority,
            ignorePolicies,
            admitWithoutPolicy,
            balancer,
            selectors,
            staticInstances);
    QuorateClient client = new QuorateClient(Native.call(() -> new RawClient(options)));
    OpenClients.add(client, closeOnExit);
    return client;
  }

  private ClientBuilder text(String option, Object value) {
    text.put(option, Objects.requireNonNull(value, option).toString());
    return this;
  }
}
