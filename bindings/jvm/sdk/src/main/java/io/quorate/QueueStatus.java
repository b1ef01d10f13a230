package io.quorate;

import io.quorate.internal.Value;

/**
 * The counts of a {@link WorkQueue}.
 *
 * @param ready items that can be claimed
 * @param claimed items that consumers hold
 * @param dead items that were set aside after too many deliveries
 * @param waiting consumers that wait for an item
 * @param open {@code false} until a conditional queue has opened
 * @param delayed items that wait for the end of a delay
 * @param paused whether it is paused
 */
public record QueueStatus(
    long ready, long claimed, long dead, long waiting, boolean open, long delayed, boolean paused) {
  static QueueStatus from(Value value) {
    Value.QueueStatus status = (Value.QueueStatus) value;
    return new QueueStatus(
        status.getReady(),
        status.getClaimed(),
        status.getDead(),
        status.getWaiting(),
        status.getOpened(),
        status.getDelayed(),
        status.getPaused());
  }
}
