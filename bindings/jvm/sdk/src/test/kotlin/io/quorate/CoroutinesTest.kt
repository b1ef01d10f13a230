// Cancellation, threads and completeness of the Kotlin extensions.
package io.quorate

import io.quorate.testing.TestServer
import io.quorate.testing.TestServer.unique
import java.io.File
import java.lang.reflect.Modifier
import java.time.Duration
import java.util.concurrent.Executor
import java.util.concurrent.LinkedBlockingQueue
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.asCoroutineDispatcher
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertSame
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.assertThrows

class CoroutinesTest {
  private val client = TestServer.shared().client()
  private val name = unique("kotlin")

  @AfterEach fun close() = client.close()

  /** Cancels [call] after its result has arrived and before its coroutine has resumed. */
  private fun cancelAtResult(call: suspend () -> Any?, provide: () -> Unit) {
    val steps = LinkedBlockingQueue<Runnable>()
    val scope = CoroutineScope(Executor(steps::add).asCoroutineDispatcher())
    var returned = false
    val job =
        scope.launch(start = CoroutineStart.UNDISPATCHED) {
          call()
          returned = true
        }
    provide()
    val resume = steps.take()
    job.cancel()
    resume.run()
    assertTrue(job.isCompleted && !returned)
  }

  @Test
  fun `cancelling at the grant releases the lock`() {
    val holder = client.lock(name).acquire()
    cancelAtResult({ client.lock(name).awaitAcquire() }, holder::unlock)
    client.lock(name).timeout(TestServer.TIMEOUT).acquire().close()
  }

  @Test
  fun `cancelling at a claim does not count as a delivery`() {
    val queue = client.queue(name)
    cancelAtResult({ queue.awaitClaim() }) { queue.put("job") }
    queue.claim(TestServer.TIMEOUT).use { assertEquals(1, it.deliveries()) }
  }

  @Test
  fun `cancelling at an event loses nothing`() {
    val revision = client.put("$name-before", "").revision()
    client.watch(name, WatchOptions().startRevision(revision)).use { watch ->
      cancelAtResult({ watch.awaitNext() }) { client.put(name, "value") }
      assertEquals(1, watch.next(TestServer.TIMEOUT).get().events().size)
    }
  }

  @Test
  fun `a cancelled coroutine releases what it holds`(): Unit = runBlocking {
    val holding = CompletableDeferred<Unit>()
    val job = launch {
      val guard = client.lock("$name-bare").awaitAcquire()
      try {
        client.lock(name).withLock {
          holding.complete(Unit)
          awaitCancellation()
        }
      } finally {
        guard.awaitUnlock()
      }
    }
    holding.await()
    job.cancelAndJoin()
    client.lock(name).awaitTryAcquire()
    client.lock("$name-bare").awaitTryAcquire()
  }

  @Test
  fun `losing a lock cancels its block`() {
    assertThrows<LockLostException> {
      runBlocking {
        client.lock(name).withLock { guard ->
          client.awaitDelete(guard.key())
          awaitCancellation()
        }
      }
    }
  }

  @Test
  fun `an unconfined coroutine may block after it resumes`(): Unit =
      runBlocking(Dispatchers.Unconfined) {
        client.awaitPut(name, "value")
        assertTrue(client.get(name).isPresent)
      }

  @Test
  fun `a flow closes its stream`(): Unit = runBlocking {
    val events = client.watchService(name)
    assertEquals(ServiceEvent.Kind.SNAPSHOT, events.consumeAsFlow().first().kind())
    assertNull(events.awaitNext())
  }

  @Test
  fun `a loss cancels the job, and the leader campaigns again`(): Unit = runBlocking {
    var terms = 0
    client.election(name).awaitRunAsLeader("a") { leadership ->
      if (++terms == 1) {
        client.deleteAsync(leadership.key())
        awaitCancellation()
      }
    }
    assertEquals(2, terms)
  }

  @Test
  fun `a job that returns after a loss has succeeded`(): Unit = runBlocking {
    val queue = client.queue(name)
    queue.awaitPut("item")
    queue.awaitRunWorker { claim ->
      queue.stop()
      client.deleteAsync(claim.key())
      runCatching { awaitCancellation() }
    }
    val status = queue.awaitStatus()
    assertEquals(listOf(0L, 0L), listOf(status.ready(), status.delayed()))
  }

  @Test
  fun `cancelling a schedule leaves the time in hand to other replicas`(): Unit = runBlocking {
    val started = CompletableDeferred<ScheduledRun>()
    val replica = launch {
      client.schedule(name, "1s").ttl(Duration.ofHours(1)).awaitRun { run ->
        started.complete(run)
        awaitCancellation()
      }
    }
    val time = started.await().scheduled()
    replica.cancelAndJoin()
    assertTrue(client.once(name, time).timeout(Duration.ZERO).awaitRun {})
  }

  @Test
  fun `checks run until the instance is deregistered`(): Unit = runBlocking {
    client.awaitRegister(name, "127.0.0.1:8080").awaitUse { registration ->
      launch { registration.runChecks(Duration.ofMillis(10)) { false } }
      client.watchServiceFlow(name).first { event ->
        event.view().instances().any { it.status() == InstanceStatus.DOWN }
      }
    }
  }

  @Test
  fun `the call context follows a coroutine to other threads`(): Unit = runBlocking {
    val blue = CallContext.EMPTY.withLane("blue")
    withContext(blue.asContextElement()) {
      client.awaitConnected()
      assertSame(blue, withContext(Dispatchers.IO) { CallContext.current() })
    }
    assertSame(CallContext.EMPTY, CallContext.current())
  }

  @Test
  fun `every asynchronous method has a suspending form`() {
    val directory = File(QuorateClient::class.java.protectionDomain.codeSource.location.toURI())
    val methods =
        directory
            .resolve("io/quorate")
            .list()!!
            .filter { it.endsWith(".class") }
            .map {
              Class.forName("io.quorate." + it.removeSuffix(".class"), false, javaClass.classLoader)
            }
            .filter { Modifier.isPublic(it.modifiers) }
            .flatMap { it.declaredMethods.asList() }
            .filter { Modifier.isPublic(it.modifiers) }
    val suspending = methods.map { it.parameterTypes.firstOrNull() to it.name }.toSet()
    val renamed = mapOf("waitLost" to "lost", "waitEvicted" to "evicted", "await" to "open")
    val missing =
        methods
            .filter { it.name.endsWith("Async") }
            .filter { method ->
              val verb = method.name.removeSuffix("Async").let { renamed[it] ?: it }
              (method.declaringClass to "await" + verb.replaceFirstChar(Char::uppercase)) !in
                  suspending
            }
    // Its counterpart is consumeAsFlow.
    assertEquals(listOf("forEachAsync"), missing.map { it.name })
  }
}
