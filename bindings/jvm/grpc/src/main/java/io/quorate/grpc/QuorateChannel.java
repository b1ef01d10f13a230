package io.quorate.grpc;

import static java.util.Objects.requireNonNull;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ChannelCredentials;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.Grpc;
import io.grpc.ManagedChannelBuilder;
import io.grpc.MethodDescriptor;
import io.quorate.QuorateClient;
import io.quorate.adapter.Caller;
import io.quorate.adapter.Tracing;
import java.util.function.Predicate;

/**
 * Makes channels to a service. Each call goes to the instance that the client picks, is reported,
 * and is limited and retried as the service's policy says.
 *
 * <pre>{@code
 * ManagedChannel channel =
 *     new QuorateChannel(client, "shop").builder(InsecureChannelCredentials.create()).build();
 * }</pre>
 */
public final class QuorateChannel {
  private final Target target;
  private Caller caller;
  private Predicate<MethodDescriptor<?, ?>> idempotent = MethodDescriptor::isIdempotent;

  /** Checks the service's name, and subscribes to it. Close the channels before the client. */
  public QuorateChannel(QuorateClient client, String service) {
    target = new Target(client.service(service));
    caller = new Caller(client, Caller.DEFAULT_RETRIES, Tracing.global());
  }

  /** How many other instances a call may go to, unless the policy sets {@code attempts}; 5. */
  public QuorateChannel retries(int retries) {
    caller = new Caller(caller.client(), retries, caller.tracing());
    return this;
  }

  /** Which methods may run twice; by default those with an {@code idempotency_level}. */
  public QuorateChannel idempotent(Predicate<MethodDescriptor<?, ?>> idempotent) {
    this.idempotent = requireNonNull(idempotent, "idempotent");
    return this;
  }

  /** The source of client spans; by default the global OpenTelemetry, if there is one. */
  public QuorateChannel tracing(Tracing tracing) {
    caller = new Caller(caller.client(), caller.retries(), tracing);
    return this;
  }

  /** The target of the channels, {@code quorate:///SERVICE}. Their authority is the name. */
  public String target() {
    return QuorateNameResolverProvider.SCHEME + ":///" + target.service();
  }

  /** A builder of a channel to the service. */
  public ManagedChannelBuilder<?> builder(ChannelCredentials credentials) {
    ManagedChannelBuilder<?> builder = Grpc.newChannelBuilder(target(), credentials);
    configure(builder);
    return builder;
  }

  /** Prepares a builder that was made for {@link #target()}, such as a framework's. */
  public void configure(ManagedChannelBuilder<?> builder) {
    builder.setNameResolverArg(QuorateNameResolverProvider.CLIENT, caller.client());
    builder.defaultLoadBalancingPolicy(QuorateLoadBalancerProvider.POLICY);
    builder.intercept(new Interceptor(caller, target, idempotent));
  }

  private record Interceptor(
      Caller caller, Target target, Predicate<MethodDescriptor<?, ?>> idempotent)
      implements ClientInterceptor {
    @Override
    public <Q, R> ClientCall<Q, R> interceptCall(
        MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
      return new RetryingCall<>(caller, target, idempotent.test(method), method, options, next);
    }
  }
}
