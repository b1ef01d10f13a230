package io.quorate;

/** The stable error codes, which are the same in every SDK. Later releases may add codes. */
public enum ErrorCode {
  /** See {@link InvalidArgumentException}. */
  INVALID_ARGUMENT,
  /** See {@link UnavailableException}. */
  UNAVAILABLE,
  /** See {@link QuorateTimeoutException}. */
  TIMEOUT,
  /** See {@link ConflictException}. */
  CONFLICT,
  /** See {@link NotFoundException}. */
  NOT_FOUND,
  /** See {@link UnauthenticatedException}. */
  UNAUTHENTICATED,
  /** See {@link PermissionDeniedException}. */
  PERMISSION_DENIED,
  /** See {@link LockLostException}. */
  LOCK_LOST,
  /** See {@link SessionExpiredException}. */
  SESSION_EXPIRED,
  /** See {@link ClosedException}. */
  CLOSED,
  /** The handle was inherited across a fork, which does not happen in a JVM. */
  FORKED,
  /** See {@link CancelledException}. */
  CANCELLED,
  /** See {@link ResourceExhaustedException}. */
  RESOURCE_EXHAUSTED,
  /** See {@link OutOfRangeException}. */
  OUT_OF_RANGE,
  /** See {@link NoEndpointsException}. */
  NO_ENDPOINTS,
  /** See {@link UnimplementedException}. */
  UNIMPLEMENTED,
  /** See {@link FailedPreconditionException}. */
  FAILED_PRECONDITION,
  /** See {@link CorruptException}. */
  CORRUPT,
  /** See {@link LocalFileException}. */
  IO,
  /** See {@link InternalException}. */
  INTERNAL;

  /** The stable name, such as {@code lock_lost}. */
  @Override
  public String toString() {
    return Names.of(this);
  }
}
