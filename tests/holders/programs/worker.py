"""The Python worker and producer. loops.py describes the settings, and loop_judge.py the lines."""

import asyncio
import itertools
import os
import signal
import time

import quorate
from turns import PAUSE, note, settings

turns = itertools.count(1)


def steps(guard):
    """Makes the steps of one turn, and yields for each pause."""
    subject = guard.value.decode() if settings.loop == "queue" else round(guard.scheduled.timestamp())
    turn, lost = next(turns), False
    note("begin", subject, turn)
    if os.path.exists("failing"):
        note("failed", turn=turn)
        raise ConnectionError("the database is away")
    for count in range(round(float(settings.work) / PAUSE)):
        if not lost and (lost := guard.is_lost):
            note("lost", turn=turn)
            if not settings.stubborn:
                raise InterruptedError
        if subject == "poison" and count == 2:
            note("kill")
            os.kill(os.getpid(), signal.SIGKILL)
        note("step", turn=turn)
        yield
    note("done", turn=turn)


def job(guard):
    for _ in steps(guard):
        time.sleep(PAUSE)


async def async_job(guard):
    for _ in steps(guard):
        await asyncio.sleep(PAUSE)


def open_queue(client):
    return client.queue(settings.guard, ttl=int(settings.ttl), max_deliveries=int(settings.max_deliveries))


def run(client, job, **options):
    if settings.loop == "queue":
        return open_queue(client).run(job, concurrency=int(settings.concurrency), **options)
    rules = {"grace": int(settings.grace), "overlap": bool(settings.overlap), "ttl": int(settings.ttl)}
    return client.schedule(settings.guard, settings.when, **rules).run(job, **options)


def items():
    words = settings.items.split()
    for value, delay in zip(words[::2], words[1::2], strict=True):
        note("put", f"{value} {delay}")
        yield value, float(delay)


def main():
    client = quorate.Client()
    if settings.program == "auditor":
        for item in open_queue(client).dead_letters():
            note("dead", item.value.decode())
    elif settings.program == "producer":
        queue = open_queue(client)
        for value, delay in items():
            try:
                queue.put(value, delay=delay)
                note("accepted", value)
            except quorate.QuorateError as error:
                note("refused", f"{value} {error.code}")
            time.sleep(float(settings.pace))
    else:
        run(client, job)


async def async_main():
    client = quorate.AsyncClient()
    if settings.program != "producer":
        return await run(client, async_job, cancel_on_loss=not settings.stubborn)
    queue = open_queue(client)
    for value, delay in items():
        try:
            await queue.put(value, delay=delay)
            note("accepted", value)
        except quorate.QuorateError as error:
            note("refused", f"{value} {error.code}")
        await asyncio.sleep(float(settings.pace))


note("ready")
asyncio.run(async_main()) if settings.language == "asyncio" else main()
note("quit", "ok")
