package io.quorate.spring;

import static java.util.Objects.requireNonNullElse;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.quorate.ErrorCode;
import io.quorate.InstanceStatus;
import io.quorate.InstanceUpdate;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import io.quorate.RegisterOptions;
import io.quorate.Registration;
import io.quorate.Serving;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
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

  /** As that of the SDK's client. */
  private static final Duration DEFAULT_REQUEST_TIMEOUT = Duration.ofSeconds(5);

  private final QuorateClient client;
  private final QuorateProperties properties;
  private final Environment environment;
  private final Optional<Callable<Boolean>> health;
  private volatile InstanceStatus status = InstanceStatus.UP;

  /** The status that the servers were last told of, apart from the results of health checks. */
  private volatile InstanceStatus sent = InstanceStatus.UP;

  /** Null unless the instance is meant to be registered, or drains. */
  private volatile @Nullable Listing listing;

  /** {@code updater} sends changes of the status, in order. */
  private record Listing(
      Serving serving,
      CompletableFuture<Optional<Registration>> registered,
      ExecutorService updater) {}

  QuorateRegistration(
      QuorateClient client,
      QuorateProperties properties,
      Environment environment,
      Optional<Callable<Boolean>> health) {
    this.client = client;
    this.properties = properties;
    this.environment = environment;
    this.health = health.filter(check -> !properties.registration().healthInterval().isZero());
  }

  /** The SDK's registration, to change the weight or the metadata; empty until there is one. */
  public Optional<Registration> current() {
    return Optional.ofNullable(listing)
        .map(Listing::registered)
        .filter(registered -> !registered.isCompletedExceptionally())
        .flatMap(registered -> registered.getNow(Optional.empty()));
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
    if (listing != null) {
      return;
    }
    if (getPort() <= 0) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT,
          "the application has no web server; set quorate.registration.port to register it");
    }
    // One waiting update is enough, because it sends the status of the time when it runs.
    ExecutorService updater =
        new ThreadPoolExecutor(
            1,
            1,
            0,
            SECONDS,
            new ArrayBlockingQueue<>(1),
            new DaemonThreads("quorate-registration"),
            new ThreadPoolExecutor.DiscardPolicy());
    InstanceStatus initial = isChecked(status) ? InstanceStatus.STARTING : status;
    sent = initial;
    var serving = new Serving(client);
    var registered =
        serving.registerAsync(getServiceId(), configuredHost() + ":" + getPort(), options(initial));
    awaitRegistration(registered);
    listing = new Listing(serving, registered, updater);
    registered.whenComplete(
        (instance, failure) -> {
          if (failure != null) {
            LOG.error("cannot register {}: {}", getServiceId(), failure.getMessage());
          } else if (instance.isPresent()) {
            LOG.info("registered {} at {}", getServiceId(), instance.get().address());
            if (status != initial) {
              updater.execute(() -> update(instance.get()));
            }
          }
        });
  }

  /** Deregisters at once. */
  void deregister() {
    end(Serving::leave);
  }

  /** Deregisters, and returns when the web server may stop. */
  void drain() {
    end(Serving::drain);
  }

  boolean isDraining() {
    Listing own = listing;
    return own != null && own.serving.isDraining();
  }

  InstanceStatus status() {
    return status;
  }

  /** Does not wait for a server. */
  void setStatus(InstanceStatus status) {
    this.status = status;
    Listing own = listing;
    if (own != null) {
      own.updater.execute(() -> current().ifPresent(this::update));
    }
  }

  private synchronized void end(Consumer<Serving> leave) {
    Listing own = listing;
    if (own != null) {
      DaemonThreads.stop(own.updater);
      leave.accept(own.serving);
      listing = null;
    }
  }

  /** The registration goes on after the request timeout. */
  private void awaitRegistration(CompletableFuture<?> registered) {
    Duration timeout = requireNonNullElse(properties.requestTimeout(), DEFAULT_REQUEST_TIMEOUT);
    try {
      registered.copy().orTimeout(NANOSECONDS.convert(timeout), NANOSECONDS).join();
    } catch (CompletionException failure) {
      if (!(failure.getCause() instanceof TimeoutException)) {
        throw failure.getCause() instanceof QuorateException rejected ? rejected : failure;
      }
      LOG.warn("{} is not registered yet; it will be when a server responds", getServiceId());
    }
  }

  private RegisterOptions options(InstanceStatus initial) {
    QuorateProperties.Registration instance = properties.registration();
    RegisterOptions options = new RegisterOptions().status(initial).metadata(getMetadata());
    IfSet.value(instance.id(), options::id);
    IfSet.value(instance.weight(), options::weight);
    IfSet.value(instance.version(), options::version);
    IfSet.value(instance.ttl(), options::ttl);
    IfSet.value(properties.zone(), options::zone);
    return options;
  }

  private void update(Registration registered) {
    Retrying.untilDone(
        "update the status of " + getServiceId(),
        () -> {
          InstanceStatus next = status;
          if (!isChecked(next)) {
            registered.update(new InstanceUpdate().status(next));
          } else if (sent != next) {
            // The first check decides whether it is up.
            registered.update(new InstanceUpdate().status(InstanceStatus.STARTING));
            registered.check(
                () -> status == InstanceStatus.UP && health.get().call(),
                properties.registration().healthInterval());
          }
          sent = next;
        });
  }

  private boolean isChecked(InstanceStatus wanted) {
    return wanted == InstanceStatus.UP && health.isPresent();
  }

  /** The core replaces a wildcard by the local address of its connection. */
  private String configuredHost() {
    String host = properties.registration().host();
    host = host != null ? host : environment.getProperty("server.address", "0.0.0.0");
    return host.contains(":") && !host.startsWith("[") ? "[" + host + "]" : host;
  }
}
