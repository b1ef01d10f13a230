"""`queue.run` and `schedule.run`, delays and last errors."""

import asyncio
import signal
import subprocess
import threading
import time
from datetime import timedelta, timezone
from zoneinfo import ZoneInfo

import pytest
import quorate
from servers import until


@pytest.fixture(params=["threads", "asyncio"])
def face(request, server):
    """A client, and a function that waits for the result of one of its calls."""
    if request.param == "threads":
        return quorate.Client(server.client), lambda result: result
    return quorate.AsyncClient(server.client), asyncio.run


def test_delays_and_errors_of_plain_claims(client, name):
    queue = client.queue(name)
    queue.put("later", delay=timedelta(hours=1))
    queue.put("now")
    with pytest.raises(ValueError), queue.claim() as claim:
        assert (claim.value, claim.last_error) == (b"now", None)
        raise ValueError("bad \udc80")
    claim = queue.claim()
    assert claim.last_error == "ValueError: bad ?"
    with pytest.raises(quorate.InvalidArgumentError):
        claim.release(delay=-1)
    claim.release(error="busy")
    claim = queue.claim()
    assert claim.last_error == "busy"
    claim.release(delay="1h")
    assert (queue.status().ready, queue.status().delayed) == (0, 2)


def test_a_failed_item_returns_and_keeps_its_error(face, client, name, caplog):
    mine, wait = face
    queue, seen = mine.queue(name, max_deliveries=2), []
    wait(queue.put("bad"))

    def job(claim):
        seen.append(claim.last_error)
        if claim.deliveries == 2:
            queue.stop()
        raise ValueError(claim.deliveries)

    wait(queue.run(job, retry_delay=0.01))
    assert seen == [None, "ValueError: 1"]
    assert [item.last_error for item in client.queue(name).dead_letters()] == ["ValueError: 2"]
    until("the traceback is logged", lambda: "raise ValueError(claim.deliveries)" in caplog.text)
    wait(queue.run(job))  # A stop lasts.


def test_a_job_may_end_its_claim_itself(face, name, caplog):
    mine, wait = face
    queue = mine.queue(name)
    wait(queue.put("ack")), wait(queue.put("release"))

    def job(claim):
        if claim.value == b"ack":
            return claim.ack()
        queue.stop()
        return claim.release(delay=3600)

    wait(queue.run(job))
    assert wait(queue.status()) == quorate.QueueStatus(0, 0, 0, 0, True, 1)
    assert name not in caplog.text


def test_items_run_on_so_many_threads(client, name):
    queue, together = client.queue(name), threading.Barrier(3)
    for _ in range(4):
        queue.put("")
    queue.run(lambda _: (together.wait(30), queue.stop()), concurrency=3)
    assert (queue.status().ready, queue.status().claimed) == (1, 0)


def test_a_loss_cancels_one_job_and_cancelling_run_all(server, name):
    async def main():
        client, events = quorate.AsyncClient(server.client), asyncio.Queue()
        queue = client.queue(name)

        async def job(claim):
            events.put_nowait(claim.key)
            try:
                await asyncio.Event().wait()
            finally:
                await client.get(name)
                events.put_nowait("ended")

        await queue.put(""), await queue.put("")
        task = asyncio.create_task(queue.run(job, concurrency=2))
        await events.get()
        await client.delete(await events.get())
        assert await events.get() == "ended" != await events.get()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert [events.get_nowait(), events.get_nowait(), (await queue.status()).claimed] == ["ended", "ended", 0]

    asyncio.run(main())


def test_what_ends_run_with_an_error(face, name):
    mine, wait = face
    queue = mine.queue(name)
    wait(queue.put(""))
    with pytest.raises(quorate.InvalidArgumentError):
        wait(queue.run(print, concurrency=0))
    with pytest.raises(TypeError):
        wait(queue.run(None))
    with pytest.raises(quorate.ClosedError):
        wait(queue.run(lambda _: mine.close(), concurrency=2))


def test_a_failed_time_is_not_repeated(face, name):
    mine, wait = face
    schedule, times = mine.schedule(name, timedelta(seconds=1), ZoneInfo("UTC")), []

    def job(run):
        times.append(run.scheduled)
        if len(times) == 1:
            raise ValueError
        schedule.stop()
        return run.put(name, "fenced")

    wait(schedule.run(job))
    assert times[0] < times[1] and times[0].microsecond == 0 and times[0].utcoffset() == timedelta(0)


@pytest.mark.parametrize("arguments", [("61 * * * *",), (0,), (60, "Mars/Olympus"), (60, timezone(timedelta(hours=1)))])
def test_an_invalid_schedule_fails_at_once(client, name, arguments):
    with pytest.raises(quorate.InvalidArgumentError):
        client.schedule(name, *arguments)


WORKER = """
import asyncio, multiprocessing, os, signal, sys, quorate
handlers = lambda: [signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGTERM)]
def job(claim):
    print("working", flush=True)
    sys.stdin.readline()
    print("lost", claim.is_lost, flush=True)
queue, async_queue = (kind(sys.argv[1]).queue(sys.argv[2]) for kind in (quorate.Client, quorate.AsyncClient))
in_task = lambda: async_queue.run(lambda claim: asyncio.to_thread(job, claim), concurrency=2)
before = handlers()
%s
print("restored", handlers() == before)
"""
THREADS, TASKS = "queue.run(job, concurrency=2)", "asyncio.run(in_task())"


@pytest.fixture
def signalled(server, client, name, program):
    """Starts a worker, and returns once it has acted on a signal that came during an item."""

    def start(code, number):
        queue = client.queue(name)
        queue.put("")
        worker = program(WORKER % code, server.client, name)
        assert worker.line() == "working"
        until("the other lane waits", lambda: queue.status().waiting == 1)
        worker.process.send_signal(number)
        until("the other lane has stopped", lambda: queue.status().waiting == 0)
        return worker

    return start


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("code", [THREADS, TASKS])
def test_a_signal_lets_the_item_finish(signalled, client, name, code, number):
    assert signalled(code, number).end() == (0, "lost False\nrestored True\n", "")
    assert client.queue(name).status() == quorate.QueueStatus(0, 0, 0, 0, True)


@pytest.mark.parametrize("code", [THREADS, TASKS])
def test_a_second_signal_ends_the_process(signalled, code):
    worker = signalled(code, signal.SIGTERM)
    worker.process.send_signal(signal.SIGINT)
    assert worker.process.wait(30) == -signal.SIGINT


def test_the_programs_own_handler_stays(signalled):
    code = "signal.signal(signal.SIGTERM, lambda *_: (os.write(2, b'mine'), queue.stop()))\n"
    code += f"before = handlers()\n{THREADS}"
    assert signalled(code, signal.SIGTERM).end() == (0, "lost False\nrestored True\n", "mine")


def test_a_program_with_other_tasks_still_ends(signalled):
    code = "async def main(): await asyncio.gather(in_task(), asyncio.Event().wait())\nasyncio.run(main())"
    assert signalled(code, signal.SIGTERM).end()[:2] == (-signal.SIGTERM, "lost False\n")


def test_a_jobs_child_has_the_earlier_handlers(server, client, name, program):
    code = """
def fork(_):
    child = multiprocessing.get_context("fork").Process(target=lambda: print(handlers() == before))
    child.start(), child.join(), queue.stop()
queue.run(fork)
"""
    client.queue(name).put("")
    assert program(WORKER % code, server.client, name).end()[:2] == (0, "True\nrestored True\n")


def test_a_job_that_fails_while_its_child_runs_is_not_repeated(client, name):
    schedule, times = client.schedule(name, "200ms", ttl=2), []

    def job(run):
        times.append(run.scheduled)
        if len(times) == 2:
            return schedule.stop()
        threading.Thread(target=subprocess.Popen(["sleep", "0.3"]).wait).start()
        raise ValueError("no")

    schedule.run(job)
    assert times[0] < times[1]


def test_a_delay_that_ends_in_an_outage_does_not_start_again(own_server):
    with quorate.Client(own_server.client, request_timeout=1) as client:
        queue = client.queue("mail")
        queue.put("due", delay=10)
        own_server.kill()
        # The delay passes, and the first attempt to end it fails.
        time.sleep(12)
        own_server.start().wait()
        with queue.claim(timeout=9) as claim:
            assert claim.value == b"due"
