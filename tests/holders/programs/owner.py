"""The Python owner of partitions. partitioned.py describes the settings, and partition_judge.py the lines."""

import asyncio
import contextlib
import itertools
import math
import os
import time

import quorate
from turns import note, settings

PAUSE, STEPS_PER_SAVE = 0.2, 10
turns = itertools.count(1)


@contextlib.contextmanager
def saving(checkpoint, turn):
    note("saving", checkpoint, turn)
    try:
        yield
        note("saved", checkpoint, turn)
    except quorate.QuorateError as error:
        note("refused", error.code, turn)


def steps(partition, turn):
    """Makes the steps of one turn. Yields each checkpoint to save, and None for each pause."""
    note("begin", f"{partition.name} {partition.token} {(partition.checkpoint or b'none').decode()}", turn)
    deadline, lost = math.inf, False
    for count in itertools.count():
        if deadline == math.inf and partition.stopping:
            note("stopping", turn=turn)
            deadline = time.monotonic() + float(settings.work)
        if not lost and (lost := partition.is_lost):
            note("lost", turn=turn)
        if os.path.exists(f"fail.{partition.name}"):
            note("failed", turn=turn)
            raise ConnectionError("the database is away")
        if lost and not settings.stubborn or os.path.exists(f"return.{partition.name}"):
            break
        note("step", turn=turn)
        is_last = deadline < math.inf and (time.monotonic() >= deadline or os.path.exists("hurry"))
        if is_last or count % STEPS_PER_SAVE == 0:
            yield f"{partition.token}.{count}"
        if is_last:
            break
        yield None
    note("done", turn=turn)


def work(partition):
    for checkpoint in steps(partition, turn := next(turns)):
        if checkpoint:
            with saving(checkpoint, turn):
                partition.save(checkpoint)
        else:
            (time.sleep if partition.stopping else partition.wait_stopping)(PAUSE)


async def async_work(partition):
    try:
        for checkpoint in steps(partition, turn := next(turns)):
            if checkpoint:
                with saving(checkpoint, turn):
                    await partition.save(checkpoint)
            else:
                await (asyncio.sleep if partition.stopping else partition.wait_stopping)(PAUSE)
    except asyncio.CancelledError:
        note("lost", turn=turn)
        note("done", turn=turn)
        raise


def open_group(client):
    options = {name: int(getattr(settings, name)) for name in ("ttl", "weight", "handover_timeout")}
    if grace := int(settings.grace):
        options |= {"worker": settings.worker, "grace": grace}
    return client.partitions(settings.guard, count=int(settings.count) or None, **options)


async def edit(group):
    """Tries until the servers answer."""
    note(settings.edit, settings.names)
    while True:
        with contextlib.suppress(quorate.QuorateError):
            result = getattr(group, settings.edit)(*settings.names.split())
            if settings.language == "asyncio":
                await result
            return note("added" if settings.edit == "add" else "removed", settings.names)
        await asyncio.sleep(PAUSE)


async def async_main():
    group = open_group(quorate.AsyncClient())
    await (edit(group) if settings.edit else group.run(async_work, cancel_on_loss=not settings.stubborn))


note("ready")
if settings.language == "asyncio":
    asyncio.run(async_main())
elif settings.edit:
    asyncio.run(edit(open_group(quorate.Client())))
else:
    open_group(quorate.Client()).run(work)
note("quit", "ok")
