package io.quorate;

import java.time.Duration;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** The options of {@link WorkQueue#put(String, ItemOptions)}. */
public final class ItemOptions {
  @Nullable Long priority;
  @Nullable String name;
  @Nullable String idempotencyKey;
  @Nullable Duration delay;

  /** No options. */
  public ItemOptions() {}

  /** 0 to 65535; lower numbers come first. */
  public ItemOptions priority(int priority) {
    this.priority = (long) priority;
    return this;
  }

  /** A name for the consumer, and for {@link QueueOptions#opensOnItem}. */
  public ItemOptions name(String name) {
    this.name = Objects.requireNonNull(name, "name");
    return this;
  }

  /** Adds the item only if no recent put had the same key. */
  public ItemOptions idempotencyKey(String idempotencyKey) {
    this.idempotencyKey = Objects.requireNonNull(idempotencyKey, "idempotencyKey");
    return this;
  }

  /** How long the item waits before it is delivered. */
  public ItemOptions delay(Duration delay) {
    this.delay = Objects.requireNonNull(delay, "delay");
    return this;
  }
}
