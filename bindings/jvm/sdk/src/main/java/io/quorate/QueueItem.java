package io.quorate;

import io.quorate.internal.RawItem;
import java.time.Duration;
import java.util.Optional;

/**
 * An item of a {@link WorkQueue}.
 *
 * @param value its content
 * @param name the name that it was put with
 * @param priority lower numbers come first
 * @param deliveries how often it was claimed
 * @param lastError why its last delivery has failed, if its consumer has said so or died
 * @param id unique in its queue
 * @param traceparent the W3C header of the trace in which it was put
 * @param age the time since its put, if that is known
 * @param dueIn the time until its delay ends
 * @param holder in a list of claimed items, the host and process id of its consumer
 */
public record QueueItem(
    Bytes value,
    Optional<String> name,
    int priority,
    long deliveries,
    Optional<String> lastError,
    String id,
    Optional<String> traceparent,
    Optional<Duration> age,
    Optional<Duration> dueIn,
    Optional<String> holder) {
  static QueueItem from(RawItem raw) {
    return new QueueItem(
        new Bytes(raw.getValue()),
        Optional.ofNullable(raw.getName()),
        raw.getPriority(),
        raw.getDeliveries(),
        Optional.ofNullable(raw.getLastError()),
        raw.getId(),
        Optional.ofNullable(raw.getTraceparent()),
        Optional.ofNullable(raw.getAgeMs()).map(Duration::ofMillis),
        Optional.ofNullable(raw.getDueInMs()).map(Duration::ofMillis),
        Optional.ofNullable(raw.getHolder()));
  }
}
