package io.quorate;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.internal.RawJobFailure;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.concurrent.CancellationException;
import org.jspecify.annotations.Nullable;

/** Describes a job's exception to the core, which logs it and decides what follows. */
final class JobFailures {
  /** Causes can form a cycle. */
  private static final int MAX_CAUSES = 8;

  private JobFailures() {}

  static RawJobFailure describe(Throwable failure) {
    try {
      ErrorCode code = codeBehind(failure);
      var stackTrace = new StringWriter();
      failure.printStackTrace(new PrintWriter(stackTrace));
      return new RawJobFailure(
          code == null ? null : code.toString(),
          printable(failure.toString()),
          printable(stackTrace.toString()));
    } catch (RuntimeException | StackOverflowError e) {
      // The exception's own methods have failed, and its job must end all the same.
      return new RawJobFailure(null, failure.getClass().getName(), "");
    }
  }

  /** Replaces unpaired surrogates, which UTF-8 cannot hold. */
  static String printable(String text) {
    return new String(text.getBytes(UTF_8), UTF_8);
  }

  /** The code of the SDK's error among the causes. The SDK also causes a job's interrupt. */
  private static @Nullable ErrorCode codeBehind(Throwable failure) {
    Throwable cause = failure;
    for (int depth = 0; cause != null && depth < MAX_CAUSES; depth++, cause = cause.getCause()) {
      if (cause instanceof QuorateException own) {
        return own.code();
      }
      if (cause instanceof InterruptedException || cause instanceof CancellationException) {
        return ErrorCode.CANCELLED;
      }
    }
    return null;
  }
}
