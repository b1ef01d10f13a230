// Carries a call context through a coroutine's suspensions and threads.
@file:JvmSynthetic

package io.quorate

import kotlin.coroutines.AbstractCoroutineContextElement
import kotlin.coroutines.CoroutineContext
import kotlinx.coroutines.ThreadContextElement

/**
 * Makes this the [CallContext.current] of a coroutine and its children, on whichever thread they
 * run: `withContext(CallContext.current().withLane("blue").asContextElement()) { ... }`.
 */
public fun CallContext.asContextElement(): CoroutineContext.Element = CallContextElement(this)

private class CallContextElement(private val callContext: CallContext) :
    AbstractCoroutineContextElement(Key), ThreadContextElement<CallContext> {
  companion object Key : CoroutineContext.Key<CallContextElement>

  override fun updateThreadContext(context: CoroutineContext): CallContext =
      CallContext.swap(callContext)

  override fun restoreThreadContext(context: CoroutineContext, oldState: CallContext) {
    CallContext.swap(oldState)
  }
}
