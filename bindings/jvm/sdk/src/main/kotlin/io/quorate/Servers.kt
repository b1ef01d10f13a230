// Suspending forms of a server's registration and drain.
@file:JvmSynthetic

package io.quorate

import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.future.await
import kotlinx.coroutines.withContext

/** The suspending form of [Serving.register]. */
public suspend fun Serving.awaitRegister(
    service: String,
    address: String,
    options: RegisterOptions = RegisterOptions(),
): Registration? = registerOp(service, address, options).suspending().orElse(null)

/** The suspending form of [Serving.drain]. It also runs in a cancelled coroutine. */
public suspend fun Serving.awaitDrain() {
  withContext(NonCancellable) { drainAsync().await() }
}
