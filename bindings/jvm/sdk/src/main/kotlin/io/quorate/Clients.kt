// Suspending forms of the client's own operations, and of those on keys.
@file:JvmSynthetic

package io.quorate

import kotlin.jvm.optionals.getOrNull

/** The suspending form of [QuorateClient.connected]. */
public suspend fun QuorateClient.awaitConnected(): Unit = connectedOp().completing()

/** The suspending form of [QuorateClient.close]. It also runs in a cancelled coroutine. */
public suspend fun QuorateClient.awaitClose(): Unit = closeOp().releasing()

/** The suspending form of [QuorateClient.serverStatus]. */
public suspend fun QuorateClient.awaitServerStatus(): List<ServerStatus> =
    serverStatusOp().suspending()

/** The suspending form of [QuorateClient.put]. */
public suspend fun QuorateClient.awaitPut(key: String, value: String): PutResult =
    putOp(key, value).suspending()

/** The suspending form of [QuorateClient.put]. */
public suspend fun QuorateClient.awaitPut(key: Bytes, value: Bytes): PutResult =
    awaitExecute(Op.put(key, value))

/** The suspending form of [QuorateClient.get]. */
public suspend fun QuorateClient.awaitGet(key: String): KeyValue? = awaitGet(Bytes.of(key))

/** The suspending form of [QuorateClient.get]. */
public suspend fun QuorateClient.awaitGet(key: Bytes): KeyValue? =
    getOp { key }.suspending().getOrNull()

/** The suspending form of [QuorateClient.range]. */
public suspend fun QuorateClient.awaitRange(prefix: String): RangeResult =
    awaitRange(Bytes.of(prefix))

/** The suspending form of [QuorateClient.range]. */
public suspend fun QuorateClient.awaitRange(prefix: Bytes): RangeResult =
    rangeOp { prefix }.suspending()

/** The suspending form of [QuorateClient.delete]. */
public suspend fun QuorateClient.awaitDelete(key: String): DeleteResult = awaitDelete(Bytes.of(key))

/** The suspending form of [QuorateClient.delete]. */
public suspend fun QuorateClient.awaitDelete(key: Bytes): DeleteResult =
    deleteOp { key }.suspending()

/** The suspending form of [QuorateClient.execute]. */
public suspend fun <R : OpResult> QuorateClient.awaitExecute(op: Op<R>): R =
    executeOp(op).suspending()

/** The suspending form of [QuorateClient.compact]. */
public suspend fun QuorateClient.awaitCompact(revision: Long): Unit =
    compactOp(revision).completing()
