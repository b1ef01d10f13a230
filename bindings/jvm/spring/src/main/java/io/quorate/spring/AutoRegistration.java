package io.quorate.spring;

import io.quorate.InstanceStatus;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.cloud.client.discovery.event.InstancePreRegisteredEvent;
import org.springframework.cloud.client.discovery.event.InstanceRegisteredEvent;
import org.springframework.cloud.client.serviceregistry.AutoServiceRegistration;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.ApplicationListener;
import org.springframework.context.SmartLifecycle;

/**
 * Registers the application while it runs, with its readiness as the status.
 *
 * <p>As a lifecycle of the last phase, it starts after the web server and drains before that
 * server's graceful shutdown. Spring Cloud's base class would deregister after the port has closed.
 */
final class AutoRegistration
    implements AutoServiceRegistration,
        SmartLifecycle,
        ApplicationListener<AvailabilityChangeEvent<ReadinessState>> {
  private final QuorateRegistration registration;
  private final ApplicationEventPublisher events;
  private volatile boolean running;

  AutoRegistration(QuorateRegistration registration, ApplicationEventPublisher events) {
    this.registration = registration;
    this.events = events;
    registration.setStatus(InstanceStatus.STARTING);
  }

  @Override
  public void start() {
    // A batch job or a queue consumer has no port, and only calls others.
    if (registration.getPort() > 0) {
      events.publishEvent(new InstancePreRegisteredEvent(this, registration));
      registration.register();
      events.publishEvent(new InstanceRegisteredEvent<>(this, registration));
    }
    running = true;
  }

  @Override
  public void stop() {
    registration.drain();
    running = false;
  }

  @Override
  public boolean isRunning() {
    return running;
  }

  @Override
  public void onApplicationEvent(AvailabilityChangeEvent<ReadinessState> event) {
    boolean ready = event.getState() == ReadinessState.ACCEPTING_TRAFFIC;
    registration.setStatus(ready ? InstanceStatus.UP : InstanceStatus.DRAINING);
  }
}
