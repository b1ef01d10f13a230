package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.time.Instant;
import java.util.Objects;

/** The run of one time of a {@link Schedule}, which ends it when the job has returned. */
public final class ScheduledRun extends LockGuard {
  private final Instant scheduled;

  ScheduledRun(RawClient client, Value value) {
    super(client, value);
    scheduled = Instant.ofEpochMilli(Objects.requireNonNull(((Value.Guard) value).getScheduled()));
  }

  /** The time that this run is for, which is the same on every replica. */
  public Instant scheduled() {
    return scheduled;
  }
}
