"""What is particular to Python in queues, semaphores, barriers and run once: blocks, cancellation, signals, forks and
exit. The conformance scenarios cover what all languages share."""

import asyncio
import signal
import threading
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone

import pytest
import quorate
from quorate import AsyncClient, Client
from servers import until
from test_fork import in_child

NOON = datetime(2030, 1, 31, 12, tzinfo=timezone.utc)


def counts(queue):
    status = queue.status()
    return status.ready, status.claimed


def leased_keys(client, directory):
    return [kv.key for kv in client.range(directory).kvs if kv.lease]


def lose(client, held):
    client.delete(held.key)


def test_a_block_acknowledges_on_success_and_releases_on_an_exception(client, name):
    queue = client.queue(name)
    queue.put("job", name="first")
    for delivery, exception in enumerate([KeyError, KeyboardInterrupt, SystemExit], 1):
        with pytest.raises(exception), queue.claim() as claim:
            assert (claim.value, claim.name, claim.deliveries) == (b"job", "first", delivery)
            raise exception
        assert counts(queue) == (1, 0)
    with queue.claim():
        pass
    assert counts(queue) == (0, 0)


def test_a_block_keeps_an_explicit_outcome(client, name):
    queue = client.queue(name)
    queue.put("job")
    with queue.claim() as claim:
        claim.release()
    with pytest.raises(quorate.LockLostError):
        claim.ack()
    assert counts(queue) == (1, 0)
    with pytest.raises(KeyError), queue.claim() as claim:
        claim.ack()
        raise KeyError
    assert counts(queue) == (0, 0)


def test_a_block_raises_if_it_cannot_acknowledge(server, client, name):
    client.queue(name).put("job")
    other = Client(server.client)
    with pytest.raises((quorate.ClosedError, quorate.LockLostError)), other.queue(name).claim():
        other.close()
    with pytest.raises(quorate.LockLostError), client.queue(name).claim() as claim:
        lose(client, claim)
        successor = client.queue(name).claim()
    successor.ack()


def test_a_dropped_claim_warns_and_returns_its_item(client, name):
    queue = client.queue(name, ttl=600)
    queue.put("job")
    with pytest.warns(quorate.DroppedHandleWarning, match="returned to its queue") as caught:
        queue.claim(keep=False)
    assert caught[0].filename == __file__
    assert queue.claim().deliveries == 2
    assert counts(queue) == (0, 1)


def test_nested_blocks_of_one_semaphore_release_their_own_permits(server, client, name):
    semaphore = client.semaphore(name, 2)
    with semaphore as outer:
        with semaphore:
            pass
        assert leased_keys(client, f"{name}/") == [outer.key]

    async def main():
        async with AsyncClient(server.client) as other:
            reader = other.lock(name, shared=True)
            async with reader as outer:
                async with reader:
                    pass
                assert leased_keys(client, f"{name}/") == [outer.key]

    asyncio.run(main())
    assert leased_keys(client, f"{name}/") == []


def test_a_barrier_that_is_set_raises_instead_of_passing(client, name):
    barrier = client.barrier(name)
    barrier.set()
    with pytest.raises(quorate.QuorateTimeoutError):
        barrier.wait(0)
    assert (barrier.remove(), barrier.remove()) == (True, False)
    barrier.wait(0)


def test_a_failed_participant_leaves_without_waiting(client, name):
    barrier = client.double_barrier(name, 2)
    entered = []
    other = threading.Thread(target=lambda: entered.append(barrier.enter()))
    other.start()
    with pytest.raises(KeyError), barrier.enter():
        raise KeyError
    other.join()
    entered[0].leave()


def test_a_scheduled_time_is_the_same_in_every_form(client, name):
    assert client.run_once(name, NOON, lambda run: None)
    for same in (NOON.astimezone(timezone(timedelta(hours=9))), NOON.timestamp(), int(NOON.timestamp())):
        assert not client.run_once(name, same, pytest.fail)


@pytest.mark.parametrize(
    "call, message",
    [
        (lambda client: client.once("x", datetime(2030, 1, 31)), "no time zone"),
        (lambda client: client.once("x", float("nan")), "between 1970 and 9999"),
        (lambda client: client.once("x", -1), "between 1970 and 9999"),
        (lambda client: client.semaphore("x", -1).acquire(), "invalid limit"),
        (lambda client: client.semaphore("x", None).acquire(), "invalid limit"),
        (lambda client: client.double_barrier("x", 1.5), "invalid count"),
        (lambda client: client.queue("x", priority=True).put("v", priority=65536), "0 to 65535"),
        (lambda client: client.queue("x").claim(timeout=-1), "non-negative"),
    ],
)
def test_invalid_arguments(client, call, message):
    with pytest.raises(quorate.InvalidArgumentError, match=message):
        call(client)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_job_that_was_not_awaited_is_not_recorded_as_done(client, name):
    async def job(run):
        pass

    with pytest.raises(TypeError, match="requires an AsyncClient"):
        client.run_once(name, NOON, job)
    assert client.run_once(name, NOON, lambda run: None)


def test_a_job_that_is_a_generator_or_releases_its_run_is_not_done(server, client, name):
    def generator(run):
        yield

    async def async_generator(run):
        yield

    jobs = [(generator, TypeError), (async_generator, TypeError), (lambda run: run.release(), quorate.LockLostError)]

    async def main():
        async with AsyncClient(server.client) as other:
            for job, error in jobs:
                with pytest.raises(error):
                    client.run_once(name, NOON, job)
                with pytest.raises(error):
                    await other.run_once(name, NOON, job)
            assert await other.run_once(name, NOON, lambda run: run.done())

    asyncio.run(main())
    assert client.run_once(name, 1, lambda run: run.done())


def test_messages_about_a_held_barrier_do_not_call_it_a_lock(server, client, name):
    with pytest.warns(quorate.DroppedHandleWarning, match="the barrier was removed"):
        client.barrier(f"{name}-dropped").hold(keep=False)

    async def main():
        async with AsyncClient(server.client) as other, other.barrier(name).hold():
            client.barrier(name).remove()
            await asyncio.Event().wait()

    with pytest.raises(quorate.LockLostError, match=f'barrier "{name}" was lost'):
        asyncio.run(main())


def test_asyncio_blocks(server, client, name):
    async def main():
        async with AsyncClient(server.client) as other:
            queue = other.queue(name, ttl=600)
            await queue.put("job")
            working = asyncio.Event()

            async def work():
                async with queue.claim():
                    working.set()
                    await asyncio.Event().wait()

            worker = asyncio.create_task(work())
            await working.wait()
            worker.cancel()
            await asyncio.wait([worker])
            assert counts(client.queue(name)) == (1, 0)

            async with queue.claim() as claim:
                assert claim.deliveries == 2
            assert counts(client.queue(name)) == (0, 0)

            async def lost_job(run):
                lose(client, run)
                await asyncio.Event().wait()

            with pytest.raises(quorate.LockLostError, match="the block was cancelled"):
                await other.run_once(f"{name}-job", NOON, lost_job)
            assert await other.run_once(f"{name}-job", NOON, lambda run: None)

    asyncio.run(main())


def test_a_claim_cancelled_as_it_arrives_is_not_a_delivery(server, name):
    async def main():
        async with AsyncClient(server.client) as client:
            queue = client.queue(name, ttl=600)
            await queue.put("job")
            # Does what a task does when it is cancelled after its result has arrived, but before it has resumed.
            steps = queue.claim().__await__()
            await asyncio.wait([next(steps)])
            with pytest.raises(asyncio.CancelledError):
                steps.throw(asyncio.CancelledError)
            async with queue.claim(timeout=40) as claim:
                assert claim.deliveries == 1

    asyncio.run(main())


@pytest.mark.parametrize("wait", ["claim", "semaphore", "enter", "once"])
def test_ctrl_c_leaves_no_key(client, name, wait):
    target = f"{name}/x"
    waits = {
        "claim": client.queue(target, ttl=600).claim,
        "semaphore": client.semaphore(target, 1, ttl=600).acquire,
        "enter": client.double_barrier(target, 2, ttl=600).enter,
        "once": client.once(target, NOON, ttl=600).acquire,
    }
    with ExitStack() as stack:
        stack.callback(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        if wait in ("semaphore", "once"):
            stack.enter_context(waits[wait]())
        before = leased_keys(client, f"{name}/")

        def interrupt():
            # A replica that waits for a run has no key.
            until("the wait has begun", lambda: wait == "once" or leased_keys(client, f"{name}/") != before)
            signal.raise_signal(signal.SIGINT)

        with pytest.raises(KeyboardInterrupt):
            threading.Thread(target=interrupt, daemon=True).start()
            waits[wait]()
        until("its keys are gone", lambda: leased_keys(client, f"{name}/") == before)


def test_a_forked_child_completes_nothing(client, name):
    queue = client.queue(f"{name}/queue")
    double, once = client.double_barrier(f"{name}/double", 1), client.once(f"{name}/once", NOON)
    queue.put("job")
    with queue.claim() as claim, double.enter() as participant, once.acquire() as run:

        def child():
            uses = [claim.ack, participant.leave, run.done]
            for use in [*uses, claim.txn, lambda: run.put(name, "child")]:
                with pytest.raises(quorate.ForkedClientError):
                    use()
            with claim, participant, run:
                pass

        in_child(child)
        assert counts(queue) == (0, 1)
        for held in (claim, participant, run):
            held.put(name, "still held")


def test_exit_releases_without_completing(program, server, client, name):
    source = """
import sys, quorate
client, name = quorate.Client(sys.argv[1]), sys.argv[2]
client.queue(name, ttl=600).claim()
run = client.once(name + "-job", 1, ttl=600).acquire()
config = client.config(name + "-config", validator=len)
"""
    client.queue(name).put("job")
    assert program(source, server.client, name).end() == (0, "", "")
    with client.queue(name).claim(timeout=40) as claim:
        assert claim.deliveries == 2
    assert client.run_once(f"{name}-job", 1, lambda run: None, timeout=40)
