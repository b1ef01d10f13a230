package io.quorate;

import io.quorate.internal.Value;

/**
 * The leader of an election.
 *
 * @param value the value that it campaigned with or last proclaimed
 * @param key the key that represents it
 * @param token its fencing token
 */
public record Leader(Bytes value, Bytes key, long token) {
  static Leader from(Value value) {
    Value.Leader leader = (Value.Leader) value;
    return new Leader(new Bytes(leader.getValue()), new Bytes(leader.getKey()), leader.getToken());
  }
}
