package io.quorate;

import java.time.Duration;

/**
 * How current a service's view is.
 *
 * @param state its source
 * @param epoch the epoch in which the revision counts; 0 if no server confirms this content
 * @param revision the service's revision
 * @param age the time since a server last confirmed it
 * @param complete false while the server has started too recently to know every instance
 */
public record Freshness(
    CacheState state, long epoch, long revision, Duration age, boolean complete) {}
