"""The Python worker whose jobs misbehave. jobs.py describes the settings, and job_judge.py the lines."""

import asyncio
import contextlib
import itertools
import math
import os
import signal
import sqlite3
import sys
import threading
import time

import quorate
from turns import note, settings

PAUSE, STEPS_PER_WRITE = 0.2, 5
LOOP, TTL, MAX_HOLD = settings.loop, int(settings.ttl), int(settings.max_hold)
ORDERS = os.open(settings.pipe, os.O_RDONLY | os.O_NONBLOCK)
turns, has_quit = itertools.count(1), threading.Event()


class Abort(BaseException):
    pass


def is_ordered():
    with contextlib.suppress(BlockingIOError):
        return os.read(ORDERS, 1)


def block(seconds, turn):
    """Waits for a database's lock. No handler of a signal runs on this thread meanwhile."""
    holder, waiter = (sqlite3.connect(f"{turn}.db", timeout=seconds, isolation_level=None) for _ in range(2))
    holder.execute("begin exclusive")
    with contextlib.suppress(sqlite3.OperationalError):
        waiter.execute("begin exclusive")


def misbehave(turn):
    """Returns the seconds for which the job then makes steps."""
    note("act", settings.act, turn)
    if settings.act == "work":
        return float(settings.seconds)
    if settings.act == "die":
        os._exit(0)
    if settings.act == "exit-0":
        note("done", turn=turn)
        sys.exit(0)
    if settings.act in ("exit-2", "fail"):
        error = SystemExit(2) if settings.act == "exit-2" else Abort("no input")
        note("failed", f"{type(error).__name__}: {error}", turn)
        raise error
    if settings.act == "block" or settings.language == "python":
        block(float(settings.seconds) if settings.act == "block" else 600, turn)
    else:
        # asyncio.run waits for all tasks, so this one must end after `run`.
        while not has_quit.is_set():
            yield False
    return 0


def subject(guard):
    if LOOP == "schedule":
        return round(1000 * guard.scheduled.timestamp())
    return guard.value.decode() if LOOP == "queue" else guard.name if LOOP == "partitions" else "leader"


def steps(guard, turn, is_side):
    """Makes the steps of one job, and yields for each pause whether a fenced write comes first."""
    note("begin", "side" if is_side else subject(guard), turn)
    is_long = not is_side and (LOOP == "election" or LOOP == "partitions" and not 0 < MAX_HOLD < TTL)
    deadline, is_stubborn, lost = math.inf, False, False
    for count in itertools.count():
        if not lost and (lost := guard.is_lost):
            note("lost", turn=turn)
        if not is_stubborn:
            if lost or count and (not is_long or LOOP == "partitions" and guard.stopping):
                break
            if is_stubborn := not is_side and is_ordered():
                seconds = yield from misbehave(turn)
                deadline = time.monotonic() + seconds
        # A leader that returns would end `run`.
        if time.monotonic() >= deadline and (lost or LOOP != "election" or settings.story != "switch"):
            break
        note("step", turn=turn)
        yield settings.story == "switch" and count % STEPS_PER_WRITE == 0
    note("done", turn=turn)


@contextlib.contextmanager
def writing(turn):
    try:
        yield
    except (quorate.QuorateError, asyncio.CancelledError):
        note("failed", turn=turn)
        raise


def job(guard, is_side=False):
    for writes in steps(guard, turn := next(turns), is_side):
        if writes:
            with writing(turn):
                guard.put("fenced", "")
        time.sleep(PAUSE)


async def async_job(guard, is_side=False):
    for writes in steps(guard, turn := next(turns), is_side):
        if writes:
            with writing(turn):
                await guard.put("fenced", "")
        try:
            await asyncio.sleep(PAUSE)
        except asyncio.CancelledError:
            if not guard.is_lost:
                raise


def run(client, job):
    name, concurrency = settings.guard, int(settings.concurrency)
    options = {"ttl": TTL, "limits": quorate.HoldLimits(max_hold=MAX_HOLD) if MAX_HOLD else None}
    if LOOP == "queue":
        queue = client.queue(name, max_deliveries=int(settings.max_deliveries), **options)
        return queue.run(job, concurrency=concurrency)
    if LOOP == "schedule":
        return client.schedule(name, "1s", **options).run(job)
    if LOOP == "partitions":
        return client.partitions(name, concurrency, **options).run(job)
    return client.election(name, **options).run(job)


def run_side(client, job):
    schedule = client.schedule(f"{settings.guard}-{settings.program}", "1s", ttl=TTL)
    return schedule.run(lambda guard: job(guard, is_side=True))


@contextlib.contextmanager
def quitting():
    note("ready")
    try:
        yield
        note("quit", "ok")
    except quorate.QuorateError as error:
        note("quit", f"{error.code} {error}")
        raise
    except (Exception, Abort) as error:
        note("quit", f"{type(error).__name__}: {error}")
        raise
    finally:
        has_quit.set()


def main():
    client = quorate.Client()
    side = threading.Thread(target=lambda: settings.side and run_side(client, job), daemon=True)
    side.start()
    with quitting():
        run(client, job)
        side.join()


async def async_main():
    client = quorate.AsyncClient()
    side = asyncio.create_task(run_side(client, async_job) if settings.side else asyncio.sleep(0))
    with quitting():
        await run(client, async_job)
        await side


if settings.exits_in_handler:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
asyncio.run(async_main()) if settings.language == "asyncio" else main()
