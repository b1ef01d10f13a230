// The suspending form of a native operation, on which all other Kotlin extensions build.
@file:JvmSynthetic

package io.quorate

import kotlin.coroutines.resume
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.suspendCancellableCoroutine
import kotlinx.coroutines.withContext

/**
 * Takes the result only after the coroutine has resumed. If it is cancelled first, closing the
 * operation releases a granted lock, or puts a stream's item back.
 */
internal suspend fun <T> Pending<T>.suspending(): T {
  currentCoroutineContext().ensureActive()
  return start().use { operation ->
    suspendCancellableCoroutine { waiter ->
      // On the executor, because a coroutine without a dispatcher continues where it is resumed.
      operation.done().thenRunAsync({ waiter.resume(Unit) }, Native.EXECUTOR)
    }
    take(operation)
  }
}

/** As [suspending], for an operation without a result. */
internal suspend fun Pending<*>.completing() {
  suspending()
}

/** For releases, which must also happen in the `finally` of a cancelled coroutine. */
internal suspend fun Pending<*>.releasing(): Unit = withContext(NonCancellable) { completing() }

/**
 * As `use`, for a client, guard, lease or registration, whose `close` waits for the server. It
 * closes without blocking the coroutine's thread, also if the coroutine is cancelled.
 */
public suspend fun <T : AutoCloseable, R> T.awaitUse(block: suspend (T) -> R): R {
  val result = runCatching { block(this) }
  val closed = withContext(NonCancellable) { withContext(Dispatchers.IO) { runCatching(::close) } }
  closed.onFailure { failure -> result.exceptionOrNull()?.addSuppressed(failure) ?: throw failure }
  return result.getOrThrow()
}
