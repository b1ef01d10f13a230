"""One replica of an application with APScheduler: KIND [stock]. It prints what its jobs do."""

import asyncio
import os
import sys
import threading
import time
import uuid

import quorate
from apscheduler.events import EVENT_JOB_EXECUTED
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler
from apscheduler.schedulers.blocking import BlockingScheduler


def say(*words):
    os.write(1, f"{' '.join(map(str, words))}\n".encode())


def work(name):
    try:
        os.remove(f"hang-{name}")
    except FileNotFoundError:
        say("effect", effect := uuid.uuid4())
        return effect
    # The kill must hit no other job, whose effect would rightly be repeated.
    scheduler.pause()
    say("hanging", name)
    time.sleep(600)


async def async_work(name):
    return await asyncio.to_thread(work, name)


def start(kind, job):
    global scheduler
    # A slow machine must not make APScheduler itself skip a time.
    scheduler = kind(job_defaults={"misfire_grace_time": None, "coalesce": False, "max_instances": 100})
    if "stock" not in sys.argv:
        from quorate.apscheduler import Executor

        scheduler.add_executor(Executor(quorate.Client(), "shop", ttl=3))
    scheduler.add_job(job, "cron", ["cron"], second="*", id="cron")
    scheduler.add_job(job, "interval", ["interval"], seconds=1, id="interval")
    scheduler.add_listener(
        lambda event: say("ran", event.job_id, int(event.scheduled_run_time.timestamp()), event.retval),
        EVENT_JOB_EXECUTED,
    )
    say("started")
    scheduler.start()


async def main():
    start(AsyncIOScheduler, async_work)
    await asyncio.Event().wait()


if sys.argv[1] == "asyncio":
    asyncio.run(main())
else:
    start({"background": BackgroundScheduler, "blocking": BlockingScheduler}[sys.argv[1]], work)
    threading.Event().wait()
