"""A guard outlasts its work however the client is closed, and limits replace a holder that hangs."""

import asyncio
import contextvars
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from quorate import AsyncClient, Client, LockLostError
from servers import until


def keys(client, name):
    return client.range(f"{name}/", count_only=True).count


def until_free(client, name):
    until("the lock is free", lambda: keys(client, name) == 0)


def in_thread(call):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(call).result()


def in_signal_handler(call):
    # It resets itself first, as many handlers do.
    signal.signal(signal.SIGUSR1, lambda *_: (signal.signal(signal.SIGUSR1, signal.SIG_DFL), call()))
    signal.raise_signal(signal.SIGUSR1)


@pytest.mark.parametrize("elsewhere", [in_thread, in_signal_handler])
def test_closing_elsewhere_signals_the_loss_and_releases_after_the_block(server, client, name, elsewhere):
    holder = Client(server.client)
    with pytest.raises(LockLostError, match="client was closed"), holder.lock(name, ttl=600) as guard:
        elsewhere(holder.close)
        assert guard.is_lost and keys(client, name) == 1
    until_free(client, name)


def test_a_block_keeps_its_lock_after_a_close_until_it_ends(server, client, name):
    holder = Client(server.client)
    with pytest.raises(LockLostError), holder.lock(name, ttl=600):
        holder.close()
        assert keys(client, name) == 1
    until_free(client, name)


def test_a_guard_in_doubt_expires(server, client, name):
    holder = Client(server.client)
    holder.lock(name, ttl=3).acquire()
    holder.close()
    until_free(client, name)


def test_closing_releases_no_bare_guard(server, client, name):
    holder = Client(server.client)
    holder.lock(name, ttl=600).acquire()
    holder.close()
    assert keys(client, name) == 1


def test_closing_in_another_task_releases_nothing(server, client, name):
    async def main():
        holder = AsyncClient(server.client)
        guard = await asyncio.create_task(holder.lock(name, ttl=600).acquire())
        await asyncio.create_task(holder.close())
        assert keys(client, name) == 1
        with pytest.raises(LockLostError):
            await guard.unlock()

    asyncio.run(main())
    until_free(client, name)


def test_an_earlier_exit_handler_still_has_the_lock_after_its_ttl(server, client, name, program):
    source = """
import atexit, sys
atexit.register(lambda: (print(guard.is_lost, flush=True), sys.stdin.read()))
import quorate
guard = quorate.Client(sys.argv[1]).lock(sys.argv[2], ttl=4).acquire()
"""
    exiting = program(source, server.client, name)
    assert exiting.line() == "True"
    with pytest.raises(quorate.QuorateTimeoutError):
        client.lock(name, timeout=5).acquire()
    assert exiting.end() == (0, "", "")


@pytest.mark.parametrize("has_gil", [True, False])
def test_a_fatal_signal_releases_only_if_it_stops_the_other_threads(server, client, name, program, has_gil):
    source = f"""
import concurrent.futures, os, sys, quorate
os.environ["QUORATE_TEST_CLOSE_TIMEOUT_SECONDS"] = "600"
sys._is_gil_enabled = lambda: {has_gil}
pool = concurrent.futures.ThreadPoolExecutor()
guard = pool.submit(quorate.Client(sys.argv[1]).lock(sys.argv[2], ttl=600).acquire).result()
signal.raise_signal(signal.SIGTERM)
"""
    assert program(source, server.client, name).end()[0] == -signal.SIGTERM
    assert keys(client, name) == (0 if has_gil else 1)


def test_a_lock_object_holds_what_it_acquired(client, name, recwarn):
    lock = client.lock(name)
    lock.acquire()
    assert keys(client, name) == 1
    lock.release()
    assert keys(client, name) == 0 and not recwarn


def test_a_read_that_times_out_loses_nothing(client, name):
    with client.watch(name) as watch:
        with pytest.raises(quorate.QuorateTimeoutError):
            watch.next("10ms")
        client.put(name, "x")
        assert watch.next(30).events[0].kv.value == b"x"
    assert watch.next(30) is None


ACQUIRE = {
    "lock": lambda client, name, **options: client.lock(name, **options).acquire(),
    "try": lambda client, name, **options: client.try_lock(name, **options),
    "permit": lambda client, name, **options: client.semaphore(name, 1, **options).acquire(),
    "leader": lambda client, name, **options: client.election(name, **options).campaign(""),
    "claim": lambda client, name, **options: client.queue(name).put("") and client.queue(name, **options).claim(),
    "run": lambda client, name, **options: client.once(name, 1.8e9, **options).acquire(),
}


@pytest.mark.parametrize("recipe", ACQUIRE)
def test_the_longest_hold_signals_the_loss_before_anything_is_released(client, name, recipe):
    guard = ACQUIRE[recipe](client, name, ttl=600, limits=quorate.HoldLimits(max_hold="10ms"))
    assert guard.lost.wait(30) and client.get(guard.key)
    with pytest.raises(LockLostError, match="longest hold"), guard:
        guard.put(name, "late")
    until("it is released", lambda: not client.get(guard.key))


def test_a_job_that_returns_on_its_loss_is_not_done(client, name):
    with pytest.raises(LockLostError):
        client.run_once(name, 1.8e9, lambda run: run.lost.wait(30), limits=quorate.HoldLimits(max_hold="10ms"))
    assert client.run_once(name, 1.8e9, lambda _: None)


def test_a_blocked_event_loop_is_replaced(server, client, name):
    async def main():
        limits = quorate.HoldLimits(healthy=lambda: True, interval=0.01)
        async with AsyncClient(server.client).lock(name, ttl=3, limits=limits):
            client.lock(name, timeout=40).acquire().unlock()

    with pytest.raises(LockLostError):
        asyncio.run(main())


def test_an_unhealthy_candidate_leaves_the_queue_until_it_recovers(client, name):
    healthy = threading.Event()
    election = client.election(name, limits=quorate.HoldLimits(healthy=healthy.is_set, interval=0.01))
    with pytest.raises(quorate.FailedPreconditionError):
        election.campaign("", timeout=0)
    with ThreadPoolExecutor(1) as pool, client.lock(name) as rival:
        running = pool.submit(election.run, lambda _: "led")
        for change, count in (healthy.set, 2), (healthy.clear, 1), (healthy.set, 2):
            change()
            until(f"{count} keys", lambda count=count: keys(client, name) == count)
        rival.unlock()
        assert running.result() == "led"


@pytest.mark.parametrize("limits", [{"max_hold": 0}, {"max_hold": "soon"}, {"healthy": bool, "interval": 0}])
def test_invalid_limits(client, name, limits):
    with pytest.raises(quorate.InvalidArgumentError):
        client.try_lock(name, limits=quorate.HoldLimits(**limits))


def test_cancel_stops_the_leader_and_the_candidate(client, name):
    election = client.election(name, ttl=600)

    def job(leadership):
        until("both campaign", lambda: keys(client, name) == 2)
        election.cancel()
        seen.append((leadership.lost.wait(30), election.leader().token == leadership.token))

    seen = []
    with ThreadPoolExecutor(2) as pool:
        for running in [pool.submit(election.run, job) for _ in range(2)]:
            assert isinstance(running.exception(), quorate.CancelledError)
    assert seen == [(True, True)]
    with pytest.raises(quorate.CancelledError):
        election.campaign("")
    until_free(client, name)


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_run_outlasts_an_outage_that_fails_its_write(own_server, name, kind):
    def job(leadership):
        if turns:
            return "again"
        turns.append(own_server.kill())
        try:
            leadership._guard.put(name, "", None, False).wait()
        finally:
            # In an empty context, because a child process of the job would delay its next turn.
            contextvars.Context().run(own_server.start).wait()

    turns = []
    result = kind(own_server.client, request_timeout=2).election(name, ttl=20).run(job)
    assert (asyncio.run(result) if kind is AsyncClient else result) == "again"


def test_a_turn_waits_for_the_thread_of_the_last(server, client, name):
    def work(leadership):
        client.delete(leadership.key)
        # Long enough for another turn to begin, if it did not wait.
        time.sleep(0.5)
        steps.append("ended")

    async def job(leadership):
        steps.append("began")
        if len(steps) == 1:
            await asyncio.to_thread(work, leadership)

    steps = []
    asyncio.run(AsyncClient(server.client).election(name).run(job))
    assert steps == ["began", "ended", "began"]


def test_a_cancelled_block_leaves_the_lock_to_its_thread(server, client, name):
    began, finish = threading.Event(), threading.Event()

    async def block():
        async with AsyncClient(server.client) as holder, holder.lock(name, ttl=600):
            await asyncio.to_thread(lambda: (began.set(), finish.wait(30)))

    async def main():
        task = asyncio.create_task(block())
        await asyncio.to_thread(began.wait)
        task.cancel()
        await asyncio.wait([task])
        held = keys(client, name)
        finish.set()
        return held

    assert asyncio.run(main()) == 1
    until_free(client, name)
