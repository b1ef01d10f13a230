package io.quorate;

import java.time.Duration;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * The settings of a {@link WorkQueue}. All but the TTL and the limits are stored on the queue's
 * first use. Later, an option that is not set follows the stored one, and a different one makes
 * calls throw {@link ConflictException}.
 */
public final class QueueOptions {
  @Nullable Duration ttl;
  @Nullable Long maxDeliveries;
  @Nullable Long opensAtSize;
  @Nullable String opensOnItem;
  boolean opensOnRelease;
  @Nullable HoldLimits limits;

  /** The default settings. */
  public QueueOptions() {}

  /** Has no effect, since every queue takes priorities. */
  public QueueOptions priority(boolean priority) {
    return this;
  }

  /** The time after which the item of a dead consumer is delivered again; 10 seconds by default. */
  public QueueOptions ttl(Duration ttl) {
    this.ttl = Objects.requireNonNull(ttl, "ttl");
    return this;
  }

  /** Ends a claim if this program hangs; no limits by default. */
  public QueueOptions limits(HoldLimits limits) {
    this.limits = Objects.requireNonNull(limits, "limits");
    return this;
  }

  /** The number of deliveries after which an item becomes a dead letter; 10 by default. */
  public QueueOptions maxDeliveries(long maxDeliveries) {
    this.maxDeliveries = maxDeliveries;
    return this;
  }

  /** Delivers nothing until the queue has this many items. */
  public QueueOptions opensAtSize(long opensAtSize) {
    this.opensAtSize = opensAtSize;
    return this;
  }

  /** Delivers nothing until an item with this {@linkplain ItemOptions#name name} is put. */
  public QueueOptions opensOnItem(String opensOnItem) {
    this.opensOnItem = Objects.requireNonNull(opensOnItem, "opensOnItem");
    return this;
  }

  /** Delivers nothing until {@link WorkQueue#release()} is called. */
  public QueueOptions opensOnRelease(boolean opensOnRelease) {
    this.opensOnRelease = opensOnRelease;
    return this;
  }
}
