package io.quorate;

import io.quorate.internal.RawSummary;

/**
 * An entry in a list of services.
 *
 * @param namespace the service's namespace
 * @param service the service's name
 * @param instances the number of its instances
 * @param up the number of those that are up
 * @param subscribers the number of clients that subscribe to it
 * @param outOfService the number of instances that an operator's override hides from consumers
 */
public record ServiceSummary(
    String namespace,
    String service,
    long instances,
    long up,
    long subscribers,
    long outOfService) {

  static ServiceSummary from(RawSummary raw) {
    return new ServiceSummary(
        raw.getNamespace(),
        raw.getService(),
        raw.getInstances(),
        raw.getUp(),
        raw.getSubscribers(),
        raw.getOutOfService());
  }
}
