// Suspending forms of the loops that run jobs, and of the operations on partitions.
@file:JvmSynthetic

package io.quorate

import java.time.Duration
import kotlin.coroutines.CoroutineContext
import kotlin.coroutines.EmptyCoroutineContext
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.async
import kotlinx.coroutines.cancel
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.future.asCompletableFuture
import kotlinx.coroutines.future.await
import kotlinx.coroutines.withContext

/** Runs each job as a coroutine, and returns only when all their guards are ended. */
private suspend fun <G : Guard> runJobs(
    loop: JobLoop<G>,
    job: suspend (G) -> Unit,
    contextOf: (G) -> CoroutineContext = { EmptyCoroutineContext },
) {
  currentCoroutineContext().ensureActive()
  // A parent would wait for abandoned jobs.
  val jobs = CoroutineScope(currentCoroutineContext() + SupervisorJob())
  val ended =
      loop.start { guard, lost ->
        var hasReturned = false
        val child =
            jobs.async(contextOf(guard)) {
              job(guard)
              hasReturned = true
            }
        lost.thenRun { child.cancel() }
        // A cancelled coroutine ends as cancelled, even if its job has returned.
        child.asCompletableFuture().exceptionally { cause ->
          if (!hasReturned || cause !is CancellationException) throw cause
        }
      }
  try {
    // A copy, because a cancelled `await` cancels its future.
    ended.copy().await()?.let { failure -> throw failure }
  } finally {
    loop.cancel()
    jobs.cancel()
    withContext(NonCancellable) { ended.await() }
  }
}

/**
 * The suspending form of [Election.runAsLeader]. A loss cancels [job], and so does cancelling this.
 */
public suspend fun Election.awaitRunAsLeader(
    value: String,
    job: suspend (Leadership) -> Unit,
): Unit = awaitRunAsLeader(Bytes.of(value), job)

/**
 * The suspending form of [Election.runAsLeader]. A loss cancels [job], and so does cancelling this.
 */
public suspend fun Election.awaitRunAsLeader(
    value: Bytes,
    job: suspend (Leadership) -> Unit,
): Unit = runJobs(loop { value }, job)

/**
 * The suspending form of [WorkQueue.runWorker]. Losing a claim cancels its [job]. Cancelling this
 * cancels all jobs, and returns their items to the queue. A job that still returns has succeeded.
 */
public suspend fun WorkQueue.awaitRunWorker(
    options: WorkerOptions = WorkerOptions(),
    job: suspend (Claim) -> Unit,
): Unit = runJobs(loop(options), job) { claim -> claim.context().asContextElement() }

/**
 * The suspending form of [Schedule.run]. Losing a run cancels its [job]. Cancelling this cancels
 * all jobs, and leaves their times to other processes.
 */
public suspend fun Schedule.awaitRun(job: suspend (ScheduledRun) -> Unit): Unit =
    runJobs(loop(), job)

/**
 * The suspending form of [Partitions.run]. Losing a partition cancels its [job], but a handover
 * does not. Cancelling this cancels all jobs.
 */
public suspend fun Partitions.awaitRun(job: suspend (Partition) -> Unit): Unit =
    runJobs(loop(), job)

/** The suspending form of [Partitions.add]. */
public suspend fun Partitions.awaitAdd(names: Collection<String>): Unit = addOp(names).completing()

/** The suspending form of [Partitions.remove]. */
public suspend fun Partitions.awaitRemove(names: Collection<String>): Unit =
    removeOp(names).completing()

/** The suspending form of [Partition.save]. */
public suspend fun Partition.awaitSave(checkpoint: String): Unit = awaitSave(Bytes.of(checkpoint))

/** The suspending form of [Partition.save]. */
public suspend fun Partition.awaitSave(checkpoint: Bytes): Unit = saveOp { checkpoint }.completing()

/** The suspending form of [Partition.waitStopping]. For reflection, it has the regular name. */
@JvmName("awaitWaitStopping")
public suspend fun Partition.awaitStopping(timeout: Duration? = null): Boolean =
    waitStoppingOp(timeout).suspending()
