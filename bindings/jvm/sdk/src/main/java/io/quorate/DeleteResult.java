package io.quorate;

/**
 * The result of a delete.
 *
 * @param deleted the number of keys that were deleted
 */
public record DeleteResult(long deleted) implements OpResult {}
