// Suspending forms of registration, discovery, picks, admission and live configuration.
@file:JvmSynthetic

package io.quorate

import java.time.Duration
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.TimeoutCancellationException
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.future.await
import kotlinx.coroutines.withTimeoutOrNull

/** The suspending form of [QuorateClient.register]. */
public suspend fun QuorateClient.awaitRegister(
    service: String,
    address: String,
    options: RegisterOptions = RegisterOptions(),
): Registration = registerOp(service, address, options).suspending()

/** The suspending form of [Leadership.register]. */
public suspend fun Leadership.awaitRegister(
    service: String,
    address: String,
    options: RegisterOptions = RegisterOptions(),
): Registration = registerOp(service, address, options).suspending()

/** The suspending form of [Registration.update]. */
public suspend fun Registration.awaitUpdate(update: InstanceUpdate): Unit =
    updateOp(update).completing()

/** The suspending form of [Registration.waitEvicted]. */
public suspend fun Registration.awaitEvicted(timeout: Duration? = null): Boolean =
    waitEvictedOp(timeout).suspending()

/** The suspending form of [Registration.deregister]. It also runs in a cancelled coroutine. */
public suspend fun Registration.awaitDeregister(): Unit = deregisterOp().releasing()

/** The suspending form of [QuorateClient.discover]. */
public suspend fun QuorateClient.awaitDiscover(
    service: String,
    timeout: Duration? = null,
): ServiceView = discoverOp(service, timeout).suspending()

/** The suspending form of [QuorateClient.listServices]. */
public suspend fun QuorateClient.awaitListServices(
    namespace: String? = null
): List<ServiceSummary> = listServicesOp(namespace).suspending()

/** The suspending form of [Service.findHost]. */
public suspend fun Service.awaitFindHost(timeout: Duration? = null): String =
    findHostOp(timeout).suspending()

/**
 * As [Registration.check], in this coroutine. It returns when the instance is no longer registered,
 * or another check replaces this one. A check that takes too long is cancelled.
 */
public suspend fun Registration.runChecks(
    interval: Duration = Registration.CHECK_INTERVAL,
    healthy: suspend () -> Boolean,
) {
  checks(interval).consumeAsFlow().collect { request ->
    val result = runCatching { withTimeoutOrNull(request.patience / 1_000_000) { healthy() } }
    currentCoroutineContext().ensureActive()
    result.onFailure(::logFailedCheck)
    request.check.report(result.getOrNull() == true)
  }
}

/** The suspending form of [Pick.run]. An expired `withTimeout` inside [attempt] is a timeout. */
public suspend fun <R> Pick.awaitRun(attempt: suspend (Pick) -> R): R = use {
  try {
    attempt(this).also { report(Outcome.OK) }
  } catch (failure: Exception) {
    report(if (failure is TimeoutCancellationException) Outcome.TIMEOUT else Outcome.of(failure))
    throw failure
  }
}

/** The suspending form of [QuorateClient.admit]. */
public suspend fun QuorateClient.awaitAdmit(service: String, call: Call): Admission {
  val request = AdmissionRequest(this, service, call)
  while (true) {
    request.tryAdmit()?.let {
      return it
    }
    request.policyKnownOp().completing()
  }
}

/** The suspending form of [ConfigRequest.open]. */
public suspend fun ConfigRequest.awaitOpen(): Config {
  val opening = openAsync()
  try {
    return opening.await()
  } catch (cancellation: CancellationException) {
    // It may have opened just before the cancellation.
    opening.thenAccept(Config::close)
    throw cancellation
  }
}
