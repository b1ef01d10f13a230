package io.quorate;

import java.util.Optional;

/**
 * The result of a put.
 *
 * @param revision the revision of the write
 * @param previous the version that it replaced, if that was requested and there was one
 */
public record PutResult(long revision, Optional<KeyValue> previous) implements OpResult {}
