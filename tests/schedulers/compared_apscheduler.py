"""An application with APScheduler: KIND BEGIN alone|quorate. It prints its runs and events, and ends after the last.

Every job has fixed times from BEGIN, in Unix seconds, and makes up for those that a slow start has missed.
"""

import asyncio
import os
import sys
import time
from datetime import datetime, timezone

from apscheduler import events
from apscheduler.executors.asyncio import AsyncIOExecutor
from apscheduler.executors.pool import ThreadPoolExecutor
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler
from apscheduler.triggers.combining import OrTrigger
from apscheduler.triggers.date import DateTrigger

kind, begin, way = sys.argv[1:]


def at(seconds):
    return datetime.fromtimestamp(int(begin) + seconds, timezone.utc)


def say(*words):
    os.write(1, f"> {' '.join(map(str, words))}\n".encode())


def work(name="without an id", error=None, seconds=0):
    say("ran", name)
    time.sleep(seconds)
    if error:
        raise error
    return name


async def async_work(*args):
    return work(*args)


def listen(event):
    say("event", event.code, event.scheduled_run_time.timestamp(), event.retval, repr(event.exception))


def start(scheduler_class, executor, function):
    if way == "quorate":
        import quorate.apscheduler

        executor = quorate.apscheduler.Executor(quorate.Client(), "shop")
    defaults = {"misfire_grace_time": None, "coalesce": False, "max_instances": 100}
    scheduler = scheduler_class(timezone="Asia/Tokyo", executors={"default": executor}, job_defaults=defaults)
    scheduler.add_listener(listen, events.EVENT_JOB_EXECUTED | events.EVENT_JOB_ERROR)
    add, span = scheduler.add_job, {"next_run_time": at(0), "end_date": at(2)}

    add(function, "cron", ["cron"], id="cron", second="*", **span)
    add(function, "interval", ["interval"], id="interval", seconds=0.5, **span)
    add(function, OrTrigger([DateTrigger(at(0)), DateTrigger(at(1))]), ["combined"], id="combined")
    add(work, "date", ["function"], id="any id/é #2", run_date=at(0))
    for error in ValueError, SystemExit, asyncio.CancelledError:
        add(function, "date", [error.__name__, error], id=error.__name__, run_date=at(1))
    # The times of these jobs without ids coincide.
    add(function, "cron", second="*", **span)
    add(function, "cron", second="*/2", **span)
    add(function, "date", run_date=at(2))
    add(function, "interval", seconds=1, **span)
    # Two times in one period, as when a program brings a run forward.
    add(function, "interval", ["early"], id="early", seconds=2, next_run_time=at(0), end_date=at(1))
    # More jobs than threads, so that some have not begun at the shutdown.
    for number in range(25):
        add(work, "date", [number, None, 0.3], id=str(number), run_date=at(2))
    scheduler.start()
    return scheduler, executor


def add_early_again(scheduler, function):
    scheduler.add_job(function, "interval", ["early"], id="early", seconds=2, next_run_time=at(1), end_date=at(1))


async def main():
    scheduler, executor = start(AsyncIOScheduler, AsyncIOExecutor(), async_work)
    while scheduler.get_job("early"):
        await asyncio.sleep(0.01)
    add_early_again(scheduler, async_work)
    # This scheduler's shutdown cancels its jobs.
    while scheduler.get_jobs() or executor._instances:
        await asyncio.sleep(0.01)
    scheduler.shutdown()


if kind == "asyncio":
    asyncio.run(main())
else:
    scheduler, _ = start(BackgroundScheduler, ThreadPoolExecutor(), work)
    while scheduler.get_job("early"):
        time.sleep(0.01)
    add_early_again(scheduler, work)
    while scheduler.get_jobs():
        time.sleep(0.01)
    scheduler.shutdown()
