package io.quorate;

import io.quorate.internal.NativeException;
import io.quorate.internal.NativeLibrary;
import io.quorate.internal.QuorateKt;
import io.quorate.internal.RawFailure;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** Any failure of Quorate. Each {@link ErrorCode} has a subclass. */
public class QuorateException extends RuntimeException {
  private final ErrorCode code;
  private final boolean retryable;
  private final String nextStep;
  private final @Nullable String refused;

  QuorateException(RawFailure failure) {
    super(failure.getMessage());
    code = codeOf(failure);
    retryable = failure.getRetryable();
    nextStep = failure.getNextStep();
    refused = failure.getRefused();
  }

  /** Creates the subclass for {@code code}, for adapters and test doubles. */
  public static QuorateException of(ErrorCode code, String message) {
    NativeLibrary.load();
    return from(Native.call(() -> QuorateKt.failure(code.toString(), message)));
  }

  static QuorateException from(NativeException exception) {
    return from(((NativeException.Failed) exception).getFailure());
  }

  static QuorateException from(RawFailure failure) {
    return switch (codeOf(failure)) {
      case INVALID_ARGUMENT -> new InvalidArgumentException(failure);
      case UNAVAILABLE -> new UnavailableException(failure);
      case TIMEOUT -> new QuorateTimeoutException(failure);
      case CONFLICT -> new ConflictException(failure);
      case NOT_FOUND -> new NotFoundException(failure);
      case UNAUTHENTICATED -> new UnauthenticatedException(failure);
      case PERMISSION_DENIED -> new PermissionDeniedException(failure);
      case LOCK_LOST -> new LockLostException(failure);
      case SESSION_EXPIRED -> new SessionExpiredException(failure);
      case CLOSED -> new ClosedException(failure);
      case FORKED -> new QuorateException(failure);
      case CANCELLED -> new CancelledException(failure);
      case RESOURCE_EXHAUSTED -> new ResourceExhaustedException(failure);
      case OUT_OF_RANGE -> new OutOfRangeException(failure);
      case NO_ENDPOINTS -> new NoEndpointsException(failure);
      case UNIMPLEMENTED -> new UnimplementedException(failure);
      case FAILED_PRECONDITION -> new FailedPreconditionException(failure);
      case CORRUPT -> new CorruptException(failure);
      case IO -> new LocalFileException(failure);
      case INTERNAL -> new InternalException(failure);
    };
  }

  private static ErrorCode codeOf(RawFailure failure) {
    return Names.parse(ErrorCode.class, failure.getCode());
  }

  /** The stable code. */
  public ErrorCode code() {
    return code;
  }

  /** Whether the same call may succeed later. */
  public boolean retryable() {
    return retryable;
  }

  /**
   * From {@code admit}: {@code denied} or {@code limited} if the rejection concerns only this
   * caller or key. Send it in the response header {@code quorate-refused}.
   */
  public Optional<String> refused() {
    return Optional.ofNullable(refused);
  }

  /** Advice on what to do about errors with this code. */
  public String nextStep() {
    return nextStep;
  }
}
