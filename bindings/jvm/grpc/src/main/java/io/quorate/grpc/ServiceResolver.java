package io.quorate.grpc;

import io.grpc.Attributes;
import io.grpc.EquivalentAddressGroup;
import io.grpc.NameResolver;
import io.grpc.Status;
import io.grpc.StatusOr;
import io.quorate.Instance;
import io.quorate.InstanceStatus;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import io.quorate.ServiceView;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;
import org.jspecify.annotations.Nullable;

/**
 * Gives a channel the addresses of a service's instances whenever they change. Its state belongs to
 * the channel's synchronization context.
 */
final class ServiceResolver extends NameResolver {
  /** The address as it was registered, which is how a pick names it. */
  static final Attributes.Key<String> ADDRESS = Attributes.Key.create("quorate.address");

  private final QuorateClient client;
  private final String service;
  private final Executor channel;
  private final Executor offload;
  private @Nullable Listener2 listener;
  private @Nullable CompletableFuture<Void> watch;
  private @Nullable ServiceView view;
  private boolean resolving;
  private boolean outdated;

  ServiceResolver(QuorateClient client, String service, Args args) {
    this.client = client;
    this.service = service;
    channel = args.getSynchronizationContext();
    Executor offload = args.getOffloadExecutor();
    this.offload = offload == null ? ForkJoinPool.commonPool() : offload;
  }

  @Override
  public String getServiceAuthority() {
    return service;
  }

  @Override
  public void start(Listener2 listener) {
    this.listener = listener;
    refresh();
  }

  /** The channel calls this after an error, and after a connection has failed. */
  @Override
  public void refresh() {
    if (watch != null) {
      // The address of a host name may have changed.
      resolve();
      return;
    }
    try {
      watch =
          client
              .watchService(service)
              .forEachAsync(event -> channel.execute(() -> changed(event.view())));
    } catch (QuorateException failure) {
      watch = CompletableFuture.failedFuture(failure);
    }
    watch.whenCompleteAsync((nothing, failure) -> ended(failure), channel);
    // A watch waits for a server without limit, and calls without a deadline must not.
    client
        .discoverAsync(service)
        .whenCompleteAsync(
            (first, failure) -> {
              if (failure != null && view == null && watch != null) {
                fail(failure);
              }
            },
            channel);
  }

  @Override
  public void shutdown() {
    listener = null;
    if (watch != null) {
      watch.cancel(false);
    }
  }

  private void changed(ServiceView latest) {
    view = latest;
    resolve();
  }

  private void ended(@Nullable Throwable failure) {
    watch = null;
    fail(failure);
  }

  private void fail(@Nullable Throwable failure) {
    if (listener != null) {
      String reason = failure == null ? "the client is closed" : failure.getMessage();
      listener.onError(Status.UNAVAILABLE.withDescription("quorate: " + reason).withCause(failure));
    }
  }

  /** Looks up one view at a time, so that an older one never replaces a newer one. */
  private void resolve() {
    outdated = resolving;
    if (resolving || view == null || listener == null) {
      return;
    }
    resolving = true;
    List<Instance> instances = view.instances();
    offload.execute(
        () -> {
          List<EquivalentAddressGroup> groups =
              instances.stream()
                  .filter(ServiceResolver::canBePicked)
                  .map(ServiceResolver::lookUp)
                  .toList();
          channel.execute(() -> resolved(groups));
        });
  }

  /** Picks return standby instances when no other can take a call. */
  private static boolean canBePicked(Instance instance) {
    boolean isStandby = instance.metadata().containsKey("quorate.standby");
    return (instance.status() == InstanceStatus.UP || isStandby) && instance.weight() > 0;
  }

  private void resolved(List<EquivalentAddressGroup> groups) {
    resolving = false;
    if (listener != null) {
      listener.onResult2(
          ResolutionResult.newBuilder().setAddressesOrError(StatusOr.fromValue(groups)).build());
    }
    if (outdated) {
      resolve();
    }
  }

  private static EquivalentAddressGroup lookUp(Instance instance) {
    List<SocketAddress> addresses;
    try {
      addresses =
          Arrays.stream(InetAddress.getAllByName(instance.host()))
              .<SocketAddress>map(host -> new InetSocketAddress(host, instance.port()))
              .toList();
    } catch (UnknownHostException unknown) {
      // The connection fails, which counts against this instance alone.
      addresses = List.of(InetSocketAddress.createUnresolved(instance.host(), instance.port()));
    }
    return new EquivalentAddressGroup(
        addresses, Attributes.newBuilder().set(ADDRESS, instance.address()).build());
  }
}
