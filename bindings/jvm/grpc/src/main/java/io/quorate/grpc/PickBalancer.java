package io.quorate.grpc;

import static io.grpc.ConnectivityState.CONNECTING;
import static io.grpc.ConnectivityState.IDLE;
import static io.grpc.ConnectivityState.READY;
import static io.grpc.ConnectivityState.SHUTDOWN;
import static io.grpc.ConnectivityState.TRANSIENT_FAILURE;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.ConnectivityState;
import io.grpc.ConnectivityStateInfo;
import io.grpc.EquivalentAddressGroup;
import io.grpc.LoadBalancer;
import io.grpc.Status;
import io.grpc.SynchronizationContext.ScheduledHandle;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * Keeps a connection to each instance, and lets each call's {@link Route} choose among them. Its
 * state belongs to the channel's synchronization context.
 */
final class PickBalancer extends LoadBalancer {
  private final Helper helper;
  private final Map<String, Connection> connections = new HashMap<>();
  private @Nullable ScheduledHandle repick;
  private boolean shutDown;

  /** A subchannel and its state. It stays in {@code TRANSIENT_FAILURE} until it is ready. */
  record Connection(Subchannel subchannel, ConnectivityStateInfo info) {
    ConnectivityState state() {
      return info.getState();
    }
  }

  PickBalancer(Helper helper) {
    this.helper = helper;
  }

  @Override
  public Status acceptResolvedAddresses(ResolvedAddresses resolved) {
    Map<String, EquivalentAddressGroup> listed = new HashMap<>();
    for (EquivalentAddressGroup group : resolved.getAddresses()) {
      listed.put(group.getAttributes().get(ServiceResolver.ADDRESS), group);
    }
    Map<String, Connection> removed = new HashMap<>(connections);
    removed.keySet().removeAll(listed.keySet());
    connections.keySet().retainAll(listed.keySet());
    listed.forEach(this::connect);
    publish();
    // Calls in flight finish first.
    removed.values().forEach(connection -> connection.subchannel().shutdown());
    return Status.OK;
  }

  @Override
  public void handleNameResolutionError(Status error) {
    if (connections.isEmpty()) {
      helper.updateBalancingState(
          TRANSIENT_FAILURE, new FixedResultPicker(PickResult.withError(error)));
    } else {
      publish();
    }
  }

  @Override
  public void shutdown() {
    shutDown = true;
    if (repick != null) {
      repick.cancel();
    }
    connections.values().forEach(connection -> connection.subchannel().shutdown());
    connections.clear();
  }

  private void connect(String address, EquivalentAddressGroup group) {
    Connection known = connections.get(address);
    if (known != null) {
      if (!known.subchannel().getAddresses().equals(group)) {
        known.subchannel().updateAddresses(List.of(group));
      }
      return;
    }
    Subchannel subchannel =
        helper.createSubchannel(CreateSubchannelArgs.newBuilder().setAddresses(group).build());
    connections.put(
        address, new Connection(subchannel, ConnectivityStateInfo.forNonError(CONNECTING)));
    subchannel.start(info -> changed(address, subchannel, info));
    subchannel.requestConnection();
  }

  private void changed(String address, Subchannel subchannel, ConnectivityStateInfo info) {
    Connection known = connections.get(address);
    ConnectivityState state = info.getState();
    if (known == null || known.subchannel() != subchannel || state == SHUTDOWN) {
      return;
    }
    if (state == IDLE) {
      subchannel.requestConnection();
    }
    if (state == TRANSIENT_FAILURE) {
      helper.refreshNameResolution();
    }
    if (known.state() != TRANSIENT_FAILURE || state == READY || state == TRANSIENT_FAILURE) {
      connections.put(address, new Connection(subchannel, info));
      publish();
    }
  }

  /** Gives the channel its state, which also makes the waiting calls pick again. */
  private void publish() {
    List<ConnectivityState> states = connections.values().stream().map(Connection::state).toList();
    boolean failed = states.stream().allMatch(TRANSIENT_FAILURE::equals);
    ConnectivityState unready = failed ? TRANSIENT_FAILURE : CONNECTING;
    Map<String, Connection> snapshot = Map.copyOf(connections);
    helper.updateBalancingState(
        states.contains(READY) ? READY : unready,
        new SubchannelPicker() {
          @Override
          public PickResult pickSubchannel(PickSubchannelArgs args) {
            Route route = args.getCallOptions().getOption(Route.KEY);
            if (route == null) {
              return PickResult.withDrop(
                  Status.INTERNAL.withDescription(
                      "quorate: an interceptor has discarded the call's options"));
            }
            PickResult result = route.choose(snapshot);
            if (!result.getStatus().isOk() && args.getCallOptions().isWaitForReady()) {
              helper.getSynchronizationContext().execute(PickBalancer.this::repickSoon);
            }
            return result;
          }
        });
  }

  /** A change of policy may give a waiting call an instance, and is no event of the channel. */
  private void repickSoon() {
    if (!shutDown && (repick == null || !repick.isPending())) {
      repick =
          helper
              .getSynchronizationContext()
              .schedule(this::publish, 1, SECONDS, helper.getScheduledExecutorService());
    }
  }
}
