package io.quorate.grpc;

import io.grpc.LoadBalancer;
import io.grpc.LoadBalancerProvider;

/** Balances the channels of {@link QuorateChannel}. grpc-java loads it as a service provider. */
public final class QuorateLoadBalancerProvider extends LoadBalancerProvider {
  static final String POLICY = "quorate";

  /** For {@link java.util.ServiceLoader}. */
  public QuorateLoadBalancerProvider() {}

  @Override
  public LoadBalancer newLoadBalancer(LoadBalancer.Helper helper) {
    return new PickBalancer(helper);
  }

  @Override
  public String getPolicyName() {
    return POLICY;
  }

  @Override
  public boolean isAvailable() {
    return true;
  }

  @Override
  public int getPriority() {
    return 5;
  }
}
