// Event streams as flows.
@file:JvmSynthetic

package io.quorate

import kotlin.jvm.optionals.getOrNull
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow

/** Waits for the next event; null if the stream has ended. Cancelling it loses no event. */
public suspend fun <T : Any> EventStream<T>.awaitNext(): T? = nextOp().suspending().getOrNull()

/** The remaining events. The stream is closed when the collection ends, so collect only once. */
public fun <T : Any> EventStream<T>.consumeAsFlow(): Flow<T> = eventFlow { this }

/** [QuorateClient.watch] as a cold flow: each collection has its own watch. */
public fun QuorateClient.watchFlow(
    key: String,
    options: WatchOptions = WatchOptions(),
): Flow<WatchBatch> = watchFlow(Bytes.of(key, "key"), options)

/** [QuorateClient.watch] of a binary key, as a cold flow. */
public fun QuorateClient.watchFlow(
    key: Bytes,
    options: WatchOptions = WatchOptions(),
): Flow<WatchBatch> = eventFlow { startWatch(key, options) }

/** [QuorateClient.watchService] as a cold flow. */
public fun QuorateClient.watchServiceFlow(service: String): Flow<ServiceEvent> = eventFlow {
  watchService(service)
}

/** [Election.observe] as a cold flow. */
public fun Election.observeFlow(): Flow<Leader> = eventFlow(::observe)

/** [Config.changes] as a cold flow. */
public fun Config.changesFlow(): Flow<ConfigSnapshot> = eventFlow(::changes)

private fun <T : Any> eventFlow(open: () -> EventStream<T>): Flow<T> = flow {
  open().use { stream ->
    while (true) {
      emit(stream.awaitNext() ?: break)
    }
  }
}
