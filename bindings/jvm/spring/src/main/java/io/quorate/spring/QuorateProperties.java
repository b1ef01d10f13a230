package io.quorate.spring;

import io.quorate.ClientBuilder;
import io.quorate.QuorateClient;
import io.quorate.adapter.Caller;
import java.io.File;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;

/**
 * The starter's settings. Those of the client have the defaults of {@link ClientBuilder}.
 *
 * @param enabled Whether to configure Quorate at all.
 * @param service Name of this service. Defaults to spring.application.name.
 * @param endpoints Addresses of the servers.
 * @param backupEndpoints Addresses of a second cluster, for discovery while the first is down.
 * @param namespace Namespace of the services.
 * @param caller Name under which this application calls others. Defaults to the service's name.
 * @param zone Zone of this application, as a caller and as an instance.
 * @param cacheDir Directory that keeps instances, policies and configuration for a start during an
 *     outage.
 * @param requestTimeout Time limit of a request to the servers.
 * @param connectTimeout Time limit of a connection attempt.
 * @param algorithm Load-balancing algorithm of services whose policy sets none.
 * @param balancer Balancer settings by name.
 * @param selectors Selectors by service name.
 * @param majority Whether a registration waits for a majority of its replicas.
 * @param ignorePolicies Whether to ignore all traffic policies.
 * @param admitWithoutPolicy Whether to admit all requests while the policy cannot be known.
 * @param credentials PEM file with the key, the certificate and the CA.
 * @param backupCredentials Credentials file for the backup endpoints.
 * @param user User name.
 * @param password The user's password.
 * @param passwordFile File with the user's password.
 * @param token Token to log in with.
 * @param tls TLS to the servers, from separate files.
 * @param registration Registration of this application.
 * @param loadBalancer Load balancing of outgoing requests.
 * @param admission Admission of incoming requests.
 */
@ConfigurationProperties(QuorateProperties.PREFIX)
public record QuorateProperties(
    @DefaultValue("true") boolean enabled,
    @Nullable String service,
    @DefaultValue("127.0.0.1:2379") List<String> endpoints,
    @Nullable List<String> backupEndpoints,
    @Nullable String namespace,
    @Nullable String caller,
    @Nullable String zone,
    @Nullable File cacheDir,
    @DurationUnit(ChronoUnit.SECONDS) @Nullable Duration requestTimeout,
    @DurationUnit(ChronoUnit.SECONDS) @Nullable Duration connectTimeout,
    @Nullable String algorithm,
    @DefaultValue Map<String, String> balancer,
    @DefaultValue Map<String, String> selectors,
    @Nullable Boolean majority,
    @Nullable Boolean ignorePolicies,
    @Nullable Boolean admitWithoutPolicy,
    @Nullable File credentials,
    @Nullable File backupCredentials,
    @Nullable String user,
    @Nullable String password,
    @Nullable File passwordFile,
    @Nullable String token,
    @DefaultValue Tls tls,
    @DefaultValue Registration registration,
    @DefaultValue LoadBalancer loadBalancer,
    @DefaultValue Admission admission) {
  static final String PREFIX = "quorate";

  /**
   * TLS to the servers.
   *
   * @param ca PEM file with the CA of the servers.
   * @param cert PEM file with the client's certificate.
   * @param key PEM file with the client's key.
   * @param serverName Name to expect in the servers' certificates.
   */
  public record Tls(
      @Nullable File ca, @Nullable File cert, @Nullable File key, @Nullable String serverName) {}

  /**
   * The application's instance.
   *
   * @param enabled Whether to register the application when it starts.
   * @param host Host at which others reach it. Defaults to server.address, or else to the local
   *     address of the connection to Quorate.
   * @param port Port at which others reach it. Defaults to the web server's.
   * @param id Id of the instance. Defaults to its address.
   * @param weight Weight of the instance. Defaults to 100.
   * @param version Version of the instance.
   * @param metadata Metadata of the instance.
   * @param ttl Time without a heartbeat after which the instance is removed.
   * @param healthInterval Time between the checks of the actuator's health. With 0, the instance
   *     ignores that health.
   */
  public record Registration(
      @DefaultValue("true") boolean enabled,
      @Nullable String host,
      @Nullable Integer port,
      @Nullable String id,
      @Nullable Integer weight,
      @Nullable String version,
      @DefaultValue Map<String, String> metadata,
      @DurationUnit(ChronoUnit.SECONDS) @Nullable Duration ttl,
      @DurationUnit(ChronoUnit.SECONDS) @DefaultValue("10s") Duration healthInterval) {
    /** Checks the durations here, where the error can name the property. */
    public Registration {
      if (ttl != null
          && (ttl.compareTo(Duration.ofSeconds(1)) < 0 || ttl.compareTo(Duration.ofHours(1)) > 0)) {
        throw new IllegalArgumentException("quorate.registration.ttl must be between 1s and 1h");
      }
      if (!healthInterval.isZero()
          && (healthInterval.toMillis() < 10
              || healthInterval.compareTo(Duration.ofHours(1)) > 0)) {
        throw new IllegalArgumentException(
            "quorate.registration.health-interval must be between 10ms and 1h, or 0");
      }
    }
  }

  /**
   * Outgoing requests.
   *
   * @param enabled Whether Quorate picks the instances. Otherwise Spring Cloud's balancer does, and
   *     ignores policies.
   * @param retries How many other instances a request may go to, unless the policy sets attempts.
   */
  public record LoadBalancer(
      @DefaultValue("true") boolean enabled,
      @DefaultValue("" + Caller.DEFAULT_RETRIES) int retries) {}

  /**
   * Incoming requests.
   *
   * @param enabled Whether to enforce the service's policy and to keep the lane and the trace.
   * @param exempt Exact paths that are always admitted.
   * @param entry Whether requests come from outsiders, whose lane and caller header are removed.
   * @param trustCallerHeader Whether the quorate-caller header names a caller without a
   *     certificate. Defaults to true, unless server.ssl.client-auth is want or need.
   * @param order Order of the servlet filter.
   */
  public record Admission(
      @DefaultValue("true") boolean enabled,
      @DefaultValue({"/actuator/health", "/actuator/health/liveness", "/actuator/health/readiness"})
          Set<String> exempt,
      boolean entry,
      @Nullable Boolean trustCallerHeader,
      @DefaultValue("" + Ordered.HIGHEST_PRECEDENCE) int order) {}

  /** The service's name; Spring Cloud's default if the application has none. */
  String serviceName(Environment environment) {
    return service != null
        ? service
        : environment.getProperty("spring.application.name", "application");
  }

  /**
   * Spring closes the client, after the requests in flight, so the SDK's shutdown hook must not.
   */
  ClientBuilder clientBuilder() {
    ClientBuilder builder = QuorateClient.builder().endpoints(endpoints).closeOnExit(false);
    IfSet.value(backupEndpoints, builder::backupEndpoints);
    IfSet.value(namespace, builder::namespace);
    IfSet.value(caller, builder::caller);
    IfSet.value(zone, builder::zone);
    IfSet.path(cacheDir, builder::cacheDir);
    IfSet.value(requestTimeout, builder::requestTimeout);
    IfSet.value(connectTimeout, builder::connectTimeout);
    IfSet.value(algorithm, builder::algorithm);
    IfSet.value(majority, builder::majority);
    IfSet.value(ignorePolicies, builder::ignorePolicies);
    IfSet.value(admitWithoutPolicy, builder::admitWithoutPolicy);
    IfSet.path(credentials, builder::credentials);
    IfSet.path(backupCredentials, builder::backupCredentials);
    IfSet.value(user, builder::user);
    IfSet.value(password, builder::password);
    IfSet.path(passwordFile, builder::passwordFile);
    IfSet.value(token, builder::token);
    IfSet.path(tls.ca(), builder::tlsCa);
    IfSet.path(tls.cert(), builder::tlsCert);
    IfSet.path(tls.key(), builder::tlsKey);
    IfSet.value(tls.serverName(), builder::tlsServerName);
    balancer.forEach((name, value) -> builder.balancer(name.replace('-', '_'), value));
    selectors.forEach(builder::selector);
    return builder;
  }

  /** Without the secrets. */
  @Override
  public String toString() {
    return "QuorateProperties[service=" + service + "]";
  }
}
