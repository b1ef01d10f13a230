package io.quorate;

import io.quorate.internal.RawRegistration;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** A change to a registered instance. Whatever is not set stays as it is. */
public final class InstanceUpdate {
  private @Nullable String status;
  private @Nullable Integer weight;
  private @Nullable Map<String, String> metadata;

  /** An update that changes nothing yet. */
  public InstanceUpdate() {}

  /** Sets the status. */
  public InstanceUpdate status(InstanceStatus status) {
    this.status = status.toString();
    return this;
  }

  /** Sets the weight, 0 to 65535. */
  public InstanceUpdate weight(int weight) {
    this.weight = weight;
    return this;
  }

  /** Replaces all metadata. */
  public InstanceUpdate metadata(Map<String, String> metadata) {
    this.metadata = Map.copyOf(metadata);
    return this;
  }

  Pending<Void> applyOp(RawRegistration registration) {
    return Pending.of(() -> registration.update(status, weight, metadata));
  }
}
