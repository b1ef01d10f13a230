// Suspending forms of the operations on queues, barriers and jobs that run once.
@file:JvmSynthetic

package io.quorate

import java.time.Duration
import kotlin.jvm.optionals.getOrNull

/** The suspending form of [WorkQueue.put]. */
public suspend fun WorkQueue.awaitPut(
    value: String,
    options: ItemOptions = ItemOptions(),
): String? = awaitPut(Bytes.of(value), options)

/** The suspending form of [WorkQueue.put]. */
public suspend fun WorkQueue.awaitPut(value: Bytes, options: ItemOptions = ItemOptions()): String? =
    putOp({ value }, options).suspending().getOrNull()

/** The suspending form of [WorkQueue.claim]. */
public suspend fun WorkQueue.awaitClaim(timeout: Duration? = null): Claim =
    claimOp(timeout).suspending()

/** The suspending form of [WorkQueue.release]. */
public suspend fun WorkQueue.awaitRelease(): Unit = releaseOp().completing()

/** The suspending form of [WorkQueue.status]. */
public suspend fun WorkQueue.awaitStatus(): QueueStatus = statusOp().suspending()

/** The suspending form of [WorkQueue.deadLetters]. */
public suspend fun WorkQueue.awaitDeadLetters(
    limit: Int = WorkQueue.DEAD_LETTERS
): List<QueueItem> = awaitItems(ItemState.DEAD, limit)

/** The suspending form of [WorkQueue.requeueDeadLetters]. */
public suspend fun WorkQueue.awaitRequeueDeadLetters(): Long = requeueDeadLettersOp().suspending()

/** The suspending form of [WorkQueue.purge]. */
public suspend fun WorkQueue.awaitPurge(): Long = purgeOp().suspending()

/** The suspending form of [WorkQueue.reset]. */
public suspend fun WorkQueue.awaitReset(): Unit = resetOp().completing()

/** The suspending form of [WorkQueue.putAll]. */
public suspend fun WorkQueue.awaitPutAll(items: List<NewItem>): List<String?> =
    putAllOp(items).suspending().map { it.getOrNull() }

/** The suspending form of [WorkQueue.items]. */
public suspend fun WorkQueue.awaitItems(state: ItemState, limit: Int): List<QueueItem> =
    itemsOp(state, limit).suspending()

/** The suspending form of [WorkQueue.retry]. */
public suspend fun WorkQueue.awaitRetry(id: String): Boolean = retryOp(id).suspending()

/** The suspending form of [WorkQueue.remove]. */
public suspend fun WorkQueue.awaitRemove(id: String): Boolean = removeOp(id).suspending()

/** The suspending form of [WorkQueue.pause]. */
public suspend fun WorkQueue.awaitPause(): Unit = pauseOp().completing()

/** The suspending form of [WorkQueue.resume]. */
public suspend fun WorkQueue.awaitResume(): Unit = resumeOp().completing()

/** The suspending form of [QuorateClient.queues]. */
public suspend fun QuorateClient.awaitQueues(prefix: String): List<String> =
    queuesOp(prefix).suspending()

/** The suspending form of [Claim.reject]. It also runs in a cancelled coroutine. */
public suspend fun Claim.awaitReject(error: String): Unit = rejectOp(error).releasing()

/** The suspending form of [Claim.postpone]. It also runs in a cancelled coroutine. */
public suspend fun Claim.awaitPostpone(delay: Duration): Unit = postponeOp(delay).releasing()

/** The suspending form of [Claim.ack]. It also runs in a cancelled coroutine. */
public suspend fun Claim.awaitAck(): Unit = finishOp(null).releasing()

/** The suspending form of [Claim.release]. It also runs in a cancelled coroutine. */
public suspend fun Claim.awaitRelease(): Unit = releaseOp().releasing()

/** The suspending form of [Claim.release]. It also runs in a cancelled coroutine. */
public suspend fun Claim.awaitRelease(options: ReleaseOptions): Unit =
    releaseOp(options).releasing()

/** The suspending form of [Barrier.set]. */
public suspend fun Barrier.awaitSet(): Unit = setOp().completing()

/** The suspending form of [Barrier.remove]. */
public suspend fun Barrier.awaitRemove(): Boolean = removeOp().suspending()

/** The suspending form of [Barrier.hold]. */
public suspend fun Barrier.awaitHold(ttl: Duration? = null): LockGuard = holdOp(ttl).suspending()

/** The suspending form of [Barrier.await]. */
public suspend fun Barrier.awaitOpen(timeout: Duration? = null): Unit =
    awaitOp(timeout).completing()

/** The suspending form of [DoubleBarrier.enter]. */
public suspend fun DoubleBarrier.awaitEnter(): Participant = enterOp().suspending()

/** The suspending form of [Participant.leave]. */
public suspend fun Participant.awaitLeave(timeout: Duration? = null): Unit =
    finishOp(timeout).completing()

/** The suspending form of [Participant.release]. It also runs in a cancelled coroutine. */
public suspend fun Participant.awaitRelease(): Unit = releaseOp().releasing()

/** The suspending form of [Once.acquire]. */
public suspend fun Once.awaitAcquire(): Run? = acquireOp().suspending().getOrNull()

/** The suspending form of [Run.done]. It also runs in a cancelled coroutine. */
public suspend fun Run.awaitDone(): Unit = finishOp(null).releasing()

/** The suspending form of [Run.release]. It also runs in a cancelled coroutine. */
public suspend fun Run.awaitRelease(): Unit = releaseOp().releasing()

/** The suspending form of [Once.run]. As in [whileHeld], losing the run cancels [job]. */
public suspend fun Once.awaitRun(job: suspend (Run) -> Unit): Boolean {
  val run = awaitAcquire() ?: return false
  run.whileHeld {
    job(run)
    run.awaitDone()
  }
  return true
}
