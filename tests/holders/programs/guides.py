"""Background work as the guides write it, for the outage scenarios. Any other error ends the program."""

import asyncio
import itertools
import sys
import time
from contextlib import contextmanager, nullcontext

import quorate
import turns
from turns import PAUSE, note, settings

NAME, RECIPE, TIMEOUT = settings.guard, settings.recipe, float(settings.timeout)
OUTAGE = quorate.LockLostError, quorate.UnavailableError, quorate.QuorateTimeoutError


def steps(guard, inner=None):
    """Yields after each step. The long turn cannot be interrupted."""
    turn = turns.latest = turns.latest + 1
    is_long = turn == 1 and float(settings.long_turn) > 0
    deadline = time.monotonic() + float(settings.long_turn if is_long else settings.turn)
    note("begin", guard.key.decode(), turn)
    while time.monotonic() < deadline and (is_long or not guard.is_lost) and not (inner and inner.is_lost):
        note("step", turn=turn)
        yield
    note("done", turn=turn)


def work(guard, inner=None):
    for _ in steps(guard, inner):
        time.sleep(PAUSE)


@contextmanager
def attempt():
    """Catches what an outage can cause."""
    before, began = turns.latest, time.monotonic()
    try:
        yield
        note("end" if turns.latest > before else "found-done", "ok", turns.latest or "0")
    except OUTAGE as error:
        if turns.latest > before:
            note("end", error.code)
        else:
            note("gave-up", f"{time.monotonic() - began:.1f}", "0")


def block(client):
    if RECIPE == "barrier":
        return client.double_barrier(NAME, int(settings.programs), timeout=TIMEOUT).enter()
    return client.lock(NAME, timeout=TIMEOUT) if RECIPE == "lock" else client.queue(NAME).claim()


def blocking(client):
    def lead(leadership):
        with client.lease(4) if settings.inner else nullcontext() as inner:
            work(leadership, inner)

    for scheduled in itertools.count(2e9):
        if RECIPE == "run":
            client.election(NAME).run(lead)
            continue
        with attempt():
            if RECIPE == "once":
                client.run_once(NAME, scheduled, work, timeout=TIMEOUT)
            else:
                with block(client) as guard:
                    work(guard)


async def with_asyncio(client):
    async def lead(leadership):
        async with client.lock(f"inner-{NAME}", ttl=4) if settings.inner else nullcontext() as inner:
            await asyncio.to_thread(work, leadership, inner)

    for scheduled in itertools.count(2e9):
        if RECIPE == "run":
            await client.election(NAME).run(lead)
            continue
        with attempt():
            if RECIPE == "once":
                await client.run_once(NAME, scheduled, lambda run: asyncio.to_thread(work, run), timeout=TIMEOUT)
            else:
                async with block(client) as guard:
                    await asyncio.to_thread(work, guard)


sys.excepthook = lambda _, error, __: note("crash", repr(error), "0")
note("ready", turn="0")
if settings.language == "asyncio":
    asyncio.run(with_asyncio(quorate.AsyncClient()))
else:
    blocking(quorate.Client())
