"""APScheduler with `quorate.apscheduler.Executor`. SCHEDULER=stock shows that the replicas' test fails without it."""

import asyncio
import os
import queue
import sys
import threading
from collections import Counter
from datetime import datetime, timezone
from pathlib import Path

import pytest
import quorate
from servers import TIMEOUT, until

REPLICA = Path(__file__).with_name("apscheduler_replica.py")


@pytest.mark.parametrize("kind, victim", [("background", "cron"), ("blocking", "interval"), ("asyncio", "cron")])
def test_three_replicas_run_each_time_once_though_one_is_killed(servers, kind, victim):
    environment, replicas = {"QUORATE_ENDPOINTS": servers.start("serve").client}, []

    def said(word, programs=replicas):
        lines = [line.split() for program in programs for line in program.output().splitlines()]
        return [line[1:] for line in lines if line[:1] == [word]]

    def times(job):
        return Counter(int(time) for name, time, _ in said("ran") if name == job)

    def run_on():
        last = max(times("interval"), default=0)
        until("more runs", lambda: max(times("interval"), default=0) > last + 1)

    for number in range(3):
        command = sys.executable, REPLICA, kind, os.environ.get("SCHEDULER", "")
        replicas.append(servers.spawn(f"replica-{number}", *command, env=environment))
        replicas[-1].until("its start", lambda: said("started", replicas[-1:]))
        run_on()
    (servers.directory / f"hang-{victim}").touch()
    [hanging] = until("a job hangs", lambda: [replica for replica in replicas if said("hanging", [replica])])
    run_on()
    hanging.kill()
    run_on()

    def is_complete(job):
        return len(counts := times(job)) == max(counts) - min(counts) + 1

    until("every time has run", lambda: is_complete("cron") and is_complete("interval"))
    effects = {effect for (effect,) in said("effect")}
    until("every effect has its time", lambda: effects <= {effect for *_, effect in said("ran")})
    assert {*times("cron").values(), *times("interval").values()} == {1}


@pytest.fixture
def server(servers):
    return servers.start("serve")


@pytest.fixture
def client(server):
    with quorate.Client(server.client, request_timeout=1) as client:
        yield client


@pytest.fixture
def scheduler(client):
    from apscheduler.schedulers.background import BackgroundScheduler
    from quorate.apscheduler import Executor

    scheduler = BackgroundScheduler(job_defaults={"misfire_grace_time": None})
    scheduler.add_executor(Executor(client, "shop"))
    yield scheduler
    if scheduler.running:
        scheduler.shutdown()


@pytest.mark.parametrize(
    "options, message",
    [
        ({"trigger": "interval", "jitter": 1}, "jitter"),
        ({"trigger": "cron", "second": 0, "jitter": 1}, "jitter"),
        ({"trigger": "calendarinterval", "days": 2}, "trigger"),
        ({"trigger": "interval", "args": [1]}, "id"),
    ],
)
def test_a_job_that_replicas_cannot_agree_on_is_refused(scheduler, options, message):
    scheduler.add_job(print, **options)
    with pytest.raises(ValueError, match=message):
        scheduler.start()


def test_only_the_second_interval_job_of_a_function_needs_an_id(scheduler, caplog):
    first = scheduler.add_job(os.getpid, "interval", hours=1)
    scheduler.start()
    first.remove()
    scheduler.add_job(os.getpid, "interval", hours=1)
    assert "give each an id" not in caplog.text
    scheduler.add_job(os.getpid, "interval", hours=2)
    assert "give each an id" in caplog.text


def test_a_shutdown_does_not_wait_for_an_outage_to_end(server, scheduler):
    server.kill()
    for number in range(30):
        scheduler.add_job(print, id=str(number))
    scheduler.start()
    until("all are submitted", lambda: not scheduler.get_jobs())
    scheduler.shutdown()


def test_a_failure_is_recorded_and_reaches_the_listeners(scheduler, client):
    from apscheduler.events import EVENT_JOB_ERROR

    events, time = queue.Queue(), datetime.now(timezone.utc)
    scheduler.add_listener(events.put, EVENT_JOB_ERROR)
    scheduler.add_job(lambda: 1 / 0, "date", run_date=time, id="divide")
    scheduler.start()
    assert isinstance(events.get(timeout=TIMEOUT).exception, ZeroDivisionError)
    assert client.once("shop/divide", time).acquire() is None
    assert any(b"ZeroDivisionError: division by zero" in kv.value for kv in client.range("shop/").kvs)


def test_a_time_that_is_too_late_is_left_to_the_others(scheduler, client):
    from apscheduler.events import EVENT_JOB_MISSED

    events = queue.Queue()
    scheduler.add_listener(events.put, EVENT_JOB_MISSED)
    scheduler.add_job(print, "date", run_date="2020-01-01", misfire_grace_time=1)
    scheduler.start()
    events.get(timeout=TIMEOUT)
    assert client.range("shop/").count == 0


def test_a_job_waits_through_an_outage(server, scheduler, caplog):
    ran = threading.Event()
    server.kill()
    scheduler.add_job(ran.set, id="late")
    scheduler.start()
    until("a warning", lambda: "is waiting" in caplog.text)
    server.start().wait()
    assert ran.wait(TIMEOUT)


@pytest.mark.parametrize("end", ["scheduler.shutdown()", ""])
def test_a_replica_that_waits_for_another_ends_at_once(servers, server, client, end):
    code = f"""
import quorate, time
from apscheduler.schedulers.background import BackgroundScheduler
from quorate.apscheduler import Executor
client, scheduler = quorate.Client({server.client!r}), BackgroundScheduler(timezone="UTC")
scheduler.add_executor(Executor(client, "shop"))
scheduler.add_job(lambda: print("ran"), "date", run_date="1970-01-02", id="busy", misfire_grace_time=None)
scheduler.start()
while scheduler.get_jobs():
    time.sleep(0.01)
client.get("any")
{end}
"""
    with client.once("shop/busy", 86400).acquire():
        replica = servers.spawn("replica", sys.executable, "-c", code)
        assert (replica.process.wait(TIMEOUT), replica.output()) == (0, "")


def test_a_coroutine_that_a_shutdown_cancels_passes_to_another_replica(server, client):
    from apscheduler.schedulers.asyncio import AsyncIOScheduler
    from quorate.apscheduler import Executor

    async def main():
        scheduler, began, time = AsyncIOScheduler(), asyncio.Event(), datetime.now(timezone.utc)

        async def job():
            began.set()
            await asyncio.Event().wait()

        mine = quorate.AsyncClient(server.client)
        scheduler.add_executor(Executor(mine, "shop"))
        scheduler.add_job(job, "date", run_date=time, id="long", misfire_grace_time=None)
        scheduler.start()
        await began.wait()
        scheduler.shutdown()
        assert await mine.run_once("shop/long", time, lambda _: None, timeout=5)

    asyncio.run(main())
