package io.quorate.spring;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.quorate.ErrorCode;
import io.quorate.InstanceStatus;
import io.quorate.InstanceUpdate;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import io.quorate.RegisterOptions;
import io.quorate.Registration;
import java.net.URI;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ThreadPoolExecutor;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;

/** The application's own instance. It is registered as soon as a server is reachable. */
public final class QuorateRegistration
    implements org.springframework.cloud.client.serviceregistry.Registration {
  private static final Logger LOG = LoggerFactory.getLogger(QuorateRegistration.class);

  private final QuorateClient client;
  private final QuorateProperties properties;
  private final Environment environment;
  private volatile InstanceStatus status = InstanceStatus.UP;
  private volatile @Nullable Registration current;

  /** Registers and then updates, in order. Null unless the instance is meant to be registered. */
  private volatile @Nullable ExecutorService worker;

  QuorateRegistration(QuorateClient client, QuorateProperties properties, Environment environment) {
    this.client = client;
    this.properties = properties;
    this.environment = environment;
  }

  /** The SDK's registration, to change the weight or the metadata; empty until there is one. */
  public Optional<Registration> current() {
    return Optional.ofNullable(current);
  }

  @Override
  public String getServiceId() {
    return properties.serviceName(environment);
  }

  @Override
  public @Nullable String getInstanceId() {
    return current().map(Registration::id).orElse(properties.registration().id());
  }

  /** Without a configured host, it is {@code 0.0.0.0} until the instance is registered. */
  @Override
  public String getHost() {
    return current()
        .map(Registration::address)
        .map(address -> address.substring(0, address.lastIndexOf(':')))
        .orElseGet(this::configuredHost);
  }

  /** 0 while no web server listens and no port is configured. */
  @Override
  public int getPort() {
    Integer port = properties.registration().port();
    return port != null ? port : environment.getProperty("local.server.port", Integer.class, 0);
  }

  @Override
  public boolean isSecure() {
    return "true".equals(getMetadata().get(QuorateServiceInstance.SECURE));
  }

  @Override
  public URI getUri() {
    return QuorateServiceInstance.uriOf(this);
  }

  @Override
  public Map<String, String> getMetadata() {
    Map<String, String> metadata = new HashMap<>(properties.registration().metadata());
    Binder binder = Binder.get(environment);
    if (binder.bind("server.ssl", Bindable.mapOf(String.class, Object.class)).isBound()
        && binder.bind("server.ssl.enabled", Boolean.class).orElse(true)) {
      metadata.putIfAbsent(QuorateServiceInstance.SECURE, "true");
    }
    return Map.copyOf(metadata);
  }

  /** Throws if the servers reject the instance; continues in the background if none responds. */
  synchronized void register() {
    if (worker != null) {
      return;
    }
    if (getPort() <= 0) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT,
          "the application has no web server; set quorate.registration.port to register it");
    }
    // One waiting update is enough, because it sends the status of the time when it runs.
    ExecutorService executor =
        new ThreadPoolExecutor(
            1,
            1,
            0,
            SECONDS,
            new ArrayBlockingQueue<>(1),
            new DaemonThreads("quorate-registration"),
            new ThreadPoolExecutor.DiscardPolicy());
    try {
      send();
    } catch (QuorateException failure) {
      if (!failure.retryable()) {
        throw failure;
      }
      LOG.warn("{} is not registered yet: {}", getServiceId(), failure.getMessage());
      executor.execute(() -> Retrying.untilDone("register " + getServiceId(), this::send));
    }
    worker = executor;
  }

  synchronized void deregister() {
    ExecutorService executor = worker;
    if (executor == null) {
      return;
    }
    worker = null;
    DaemonThreads.stop(executor);
    current().ifPresent(Registration::close);
    current = null;
  }

  InstanceStatus status() {
    return status;
  }

  /** Does not wait for a server. */
  synchronized void setStatus(InstanceStatus status) {
    this.status = status;
    ExecutorService executor = worker;
    if (executor != null) {
      executor.execute(() -> current().ifPresent(this::update));
    }
  }

  private Registration send() {
    QuorateProperties.Registration instance = properties.registration();
    RegisterOptions options = new RegisterOptions().status(status).metadata(getMetadata());
    IfSet.value(instance.id(), options::id);
    IfSet.value(instance.weight(), options::weight);
    IfSet.value(instance.version(), options::version);
    IfSet.value(instance.ttl(), options::ttl);
    IfSet.value(properties.zone(), options::zone);
    Registration registered =
        client.register(getServiceId(), configuredHost() + ":" + getPort(), options);
    current = registered;
    LOG.info("registered {} at {}", getServiceId(), registered.address());
    return registered;
  }

  private void update(Registration registered) {
    Retrying.untilDone(
        "update the status of " + getServiceId(),
        () -> {
          registered.update(new InstanceUpdate().status(status));
          return registered;
        });
  }

  /** The core replaces a wildcard by the local address of its connection. */
  private String configuredHost() {
    String host = properties.registration().host();
    host = host != null ? host : environment.getProperty("server.address", "0.0.0.0");
    return host.contains(":") && !host.startsWith("[") ? "[" + host + "]" : host;
  }
}
