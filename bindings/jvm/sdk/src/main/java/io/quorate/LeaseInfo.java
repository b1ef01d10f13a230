package io.quorate;

import io.quorate.internal.Value;
import java.time.Duration;
import java.util.List;

/**
 * The state of a lease.
 *
 * @param id its id
 * @param granted the TTL that the server granted
 * @param remaining the time until it expires, unless it is renewed
 * @param keys the keys on it
 */
public record LeaseInfo(long id, Duration granted, Duration remaining, List<Bytes> keys) {
  static LeaseInfo from(Value value) {
    Value.LeaseInfo info = (Value.LeaseInfo) value;
    return new LeaseInfo(
        info.getId(),
        Duration.ofNanos(info.getGranted()),
        Duration.ofNanos(info.getRemaining()),
        info.getKeys().stream().map(Bytes::new).toList());
  }
}
