package io.quorate.spring;

import static java.util.Objects.requireNonNull;

import io.quorate.ErrorCode;
import io.quorate.InstanceStatus;
import io.quorate.QuorateException;
import java.util.Locale;
import org.jspecify.annotations.Nullable;
import org.springframework.cloud.client.serviceregistry.ServiceRegistry;

/** Spring Cloud's view of the registration, which the actuator's {@code serviceregistry} uses. */
final class QuorateServiceRegistry implements ServiceRegistry<QuorateRegistration> {
  @Override
  public void register(@Nullable QuorateRegistration registration) {
    requireNonNull(registration, "registration").register();
  }

  @Override
  public void deregister(@Nullable QuorateRegistration registration) {
    requireNonNull(registration, "registration").deregister();
  }

  @Override
  public void setStatus(QuorateRegistration registration, String status) {
    registration.setStatus(
        switch (status.toUpperCase(Locale.ROOT)) {
          case "UP" -> InstanceStatus.UP;
          case "STARTING" -> InstanceStatus.STARTING;
          case "DRAINING", "OUT_OF_SERVICE" -> InstanceStatus.DRAINING;
          case "DOWN" -> InstanceStatus.DOWN;
          default ->
              throw QuorateException.of(
                  ErrorCode.INVALID_ARGUMENT,
                  "unknown status \"%s\": use UP, STARTING, DRAINING, OUT_OF_SERVICE or DOWN"
                      .formatted(status));
        });
  }

  @Override
  @SuppressWarnings("unchecked") // The interface lets its caller choose the type.
  public <T> T getStatus(QuorateRegistration registration) {
    return (T) registration.status().name();
  }

  @Override
  public void close() {}
}
