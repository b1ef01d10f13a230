package io.quorate;

import io.quorate.internal.NativeException;
import java.nio.charset.CharacterCodingException;
import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** Calls into the native library, and translates its failures and units. */
final class Native {
  /**
   * Completes futures, and so runs users' callbacks. Threads start on demand. There may be more of
   * them than cores, so that a few callbacks that block do not delay the news of a lost lock.
   */
  static final Executor EXECUTOR = new ForkJoinPool(64, Native::newWorker, null, true);

  /** A native call. UniFFI throws the second exception without declaring it. */
  interface Call<T extends @Nullable Object> {
    T call() throws NativeException, CharacterCodingException;
  }

  private Native() {}

  static <T extends @Nullable Object> T call(Call<T> call) {
    try {
      return call.call();
    } catch (NativeException e) {
      throw QuorateException.from(e);
    } catch (CharacterCodingException e) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT,
          "a string has an unpaired surrogate, so it cannot be encoded as UTF-8");
    } catch (RuntimeException e) {
      throw e;
    } catch (Exception panic) {
      throw QuorateException.of(ErrorCode.INTERNAL, panic.toString());
    }
  }

  /** Saturates instead of overflowing. */
  static long nanos(Duration duration) {
    return TimeUnit.NANOSECONDS.convert(duration);
  }

  static @Nullable Long nanosOrNull(@Nullable Duration duration) {
    return duration == null ? null : nanos(duration);
  }

  private static ForkJoinWorkerThread newWorker(ForkJoinPool pool) {
    ForkJoinWorkerThread thread = ForkJoinPool.defaultForkJoinWorkerThreadFactory.newThread(pool);
    thread.setName("quorate-async-" + thread.getId());
    // The default is the system class loader, which does not see the classes of a nested jar.
    thread.setContextClassLoader(Native.class.getClassLoader());
    return thread;
  }
}
