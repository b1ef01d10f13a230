package io.quorate;

import io.quorate.internal.RawRemoved;
import io.quorate.internal.Value;
import java.util.List;
import java.util.Optional;

/**
 * A change to a service.
 *
 * @param kind what happened
 * @param view the view after the change
 * @param added the new instances; all instances in a snapshot or resync
 * @param updated the changed instances, as they are now
 * @param removed the instances that are gone
 */
public record ServiceEvent(
    Kind kind,
    ServiceView view,
    List<Instance> added,
    List<Instance> updated,
    List<Removed> removed) {

  /** The kinds of events. */
  public enum Kind {
    /** The first event. */
    SNAPSHOT,
    /** Instances were added, updated or removed. */
    CHANGED,
    /** Events were skipped, so the view replaces all earlier ones. */
    RESYNC,
    /** Only the freshness changed. */
    STATE;

    /** The stable name, as in every other SDK. */
    @Override
    public String toString() {
      return Names.of(this);
    }
  }

  /**
   * An instance that is gone.
   *
   * @param instance its last known record
   * @param reason empty if no server gave one
   */
  public record Removed(Instance instance, Optional<RemovalReason> reason) {
    static Removed from(RawRemoved raw) {
      return new Removed(
          Instance.from(raw.getInstance()),
          Optional.ofNullable(raw.getReason()).map(name -> Names.parse(RemovalReason.class, name)));
    }
  }

  static ServiceEvent from(Value value) {
    var raw = (Value.ServiceEvent) value;
    return new ServiceEvent(
        Names.parse(Kind.class, raw.getKind()),
        ServiceView.from(raw.getView()),
        Instance.from(raw.getAdded()),
        Instance.from(raw.getUpdated()),
        raw.getRemoved().stream().map(Removed::from).toList());
  }
}
