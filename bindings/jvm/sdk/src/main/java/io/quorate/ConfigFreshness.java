package io.quorate;

import java.time.Duration;
import java.util.Optional;

/**
 * How current a configuration is.
 *
 * @param state {@code STALE} if no server responds, the newest values were rejected, or it is
 *     closed
 * @param age the time since the values were last confirmed as current
 * @param error why the servers cannot be watched now
 */
public record ConfigFreshness(CacheState state, Duration age, Optional<QuorateException> error) {}
