// Suspending forms of the operations on queues, barriers and jobs that run once.
@file:JvmSynthetic

package io.quorate

import java.time.Duration
import kotlin.jvm.optionals.getOrNull

/** The suspending form of [WorkQueue.put]. */
public suspend fun WorkQueue.awaitPut(
    value: String,
    options: ItemOptions = ItemOptions(),
): Boolean = awaitPut(Bytes.of(value), options)

/** The suspending form of [WorkQueue.put]. */
public suspend fun WorkQueue.awaitPut(value: Bytes, options: ItemOptions = ItemOptions()): Boolean =
    putOp({ value }, options).suspending()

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
): List<QueueItem> = deadLettersOp(limit).suspending()

/** The suspending form of [WorkQueue.requeueDeadLetters]. */
public suspend fun WorkQueue.awaitRequeueDeadLetters(): Long = requeueDeadLettersOp().suspending()

/** The suspending form of [WorkQueue.purge]. */
public suspend fun WorkQueue.awaitPurge(): Long = purgeOp().suspending()

/** The suspending form of [WorkQueue.reset]. */
public suspend fun WorkQueue.awaitReset(): Unit = resetOp().completing()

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
