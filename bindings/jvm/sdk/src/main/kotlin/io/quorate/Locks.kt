// Suspending forms of the operations on locks, elections and leases.
@file:JvmSynthetic

package io.quorate

import java.time.Duration
import kotlin.jvm.optionals.getOrNull
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.launch

/** The suspending form of [LockRequest.acquire]. Prefer [withLock]. */
public suspend fun LockRequest.awaitAcquire(): LockGuard = acquireOp().suspending()

/** The suspending form of [LockRequest.tryAcquire]. */
public suspend fun LockRequest.awaitTryAcquire(): LockGuard = tryAcquireOp().suspending()

/** The suspending form of [LockGuard.unlock]. It also runs in a cancelled coroutine. */
public suspend fun LockGuard.awaitUnlock(): Unit = releaseOp().releasing()

/** The suspending form of [Holding.waitLost]. */
public suspend fun Holding.awaitLost(timeout: Duration? = null): Boolean =
    waitLostOp(timeout).suspending()

/** The suspending form of [Guard.put]. */
public suspend fun Guard.awaitPut(key: String, value: String): PutResult =
    putOp(key, value).suspending()

/** The suspending form of [Guard.put]. */
public suspend fun Guard.awaitPut(key: Bytes, value: Bytes): PutResult =
    awaitExecute(Op.put(key, value))

/** The suspending form of [Guard.execute]. */
public suspend fun Guard.awaitExecute(put: Op.Put): PutResult = executeOp(put).suspending()

/** The suspending form of [Guard.execute]. */
public suspend fun Guard.awaitExecute(txn: Op.Txn): TxnResult = executeOp(txn).suspending()

/** The suspending form of [Election.campaign]. */
public suspend fun Election.awaitCampaign(value: String): Leadership =
    awaitCampaign(Bytes.of(value))

/** The suspending form of [Election.campaign]. */
public suspend fun Election.awaitCampaign(value: Bytes): Leadership =
    campaignOp { value }.suspending()

/** The suspending form of [Election.leader]. */
public suspend fun Election.awaitLeader(): Leader? = leaderOp().suspending().getOrNull()

/** The suspending form of [Leadership.proclaim]. */
public suspend fun Leadership.awaitProclaim(value: String): Unit = awaitProclaim(Bytes.of(value))

/** The suspending form of [Leadership.proclaim]. */
public suspend fun Leadership.awaitProclaim(value: Bytes): Unit = proclaimOp { value }.completing()

/** The suspending form of [Leadership.resign]. It also runs in a cancelled coroutine. */
public suspend fun Leadership.awaitResign(): Unit = releaseOp().releasing()

/** The suspending form of [QuorateClient.lease]. */
public suspend fun QuorateClient.awaitLease(ttl: Duration): Lease = leaseOp(ttl).suspending()

/** The suspending form of [QuorateClient.leaseTimeToLive]. */
public suspend fun QuorateClient.awaitLeaseTimeToLive(id: Long): LeaseInfo? =
    leaseTimeToLiveOp(id).suspending().getOrNull()

/** The suspending form of [Lease.timeToLive]. */
public suspend fun Lease.awaitTimeToLive(): LeaseInfo? = timeToLiveOp().suspending().getOrNull()

/** The suspending form of [Lease.revoke]. It also runs in a cancelled coroutine. */
public suspend fun Lease.awaitRevoke(): Unit = releaseOp().releasing()

/** Acquires the lock, and runs [block] as [whileHeld] does. */
public suspend fun <R> LockRequest.withLock(block: suspend (LockGuard) -> R): R =
    awaitAcquire().whileHeld(block)

/**
 * Runs [block], and then releases this guard, also if the coroutine is cancelled. If the guard is
 * lost first, it cancels [block] and throws [LockLostException].
 */
public suspend fun <G : Guard, R> G.whileHeld(block: suspend (G) -> R): R = awaitUse { guard ->
  guard.raw.setScoped()
  coroutineScope {
    val watcher = launch {
      if (guard.awaitLost()) {
        throw QuorateException.of(
            ErrorCode.LOCK_LOST,
            "$guard was lost, so its block was cancelled",
        )
      }
    }
    try {
      block(guard)
    } finally {
      watcher.cancel()
    }
  }
}
