package io.quorate.grpc;

import io.quorate.Service;

/** The service that a channel calls. */
final class Target {
  private final Service service;
  private volatile boolean known;

  Target(Service service) {
    this.service = service;
  }

  String service() {
    return service.name();
  }

  /** Whether the first view has arrived. Until then a pick would fail, so calls wait for it. */
  boolean isKnown() {
    if (!known && service.view().isPresent()) {
      known = true;
    }
    return known;
  }
}
