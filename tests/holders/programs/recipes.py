"""Contends for a guard and works under it, with the blocking client or with asyncio."""

import asyncio
import signal
import threading
import time
import weakref
from contextlib import contextmanager, suppress

import quorate
import turns
from turns import PAUSE, is_stopping, note, settings, steps, wait_for_stop

NAME, TTL, RECIPE = settings.guard, float(settings.ttl), settings.recipe
IS_RUN = RECIPE.startswith("run")
#: The errors of a fenced write that the work ignores, so that only the block's end can report a loss.
IGNORED = () if IS_RUN else (quorate.QuorateError,)


@contextmanager
def outcome():
    """Records how a block or election.run ends."""
    before, result = turns.latest, "exit"
    try:
        yield
        result = "ok"
    except quorate.QuorateError as error:
        result = error.code
    except Exception as error:
        note("crash", repr(error))
        raise
    finally:
        if IS_RUN or turns.latest > before:
            note("quit" if IS_RUN else "end", result)


def block(client):
    return {
        "lock": lambda: client.lock(NAME, ttl=TTL),
        "permit": lambda: client.semaphore(NAME, int(settings.limit), ttl=TTL),
        "leadership": lambda: client.election(NAME, ttl=TTL).campaign(""),
        "claim": lambda: client.queue(NAME, ttl=TTL).claim(),
    }[RECIPE]()


def work(guard):
    for writes in steps(guard):
        if writes:
            with suppress(*IGNORED):
                note("wrote", guard.put("fenced", "").revision)
        time.sleep(PAUSE)


def hold(client):
    if IS_RUN:
        client.election(NAME, ttl=TTL).run(work)
    elif RECIPE == "once":
        client.run_once(NAME, 2e9, work, ttl=TTL)
    elif RECIPE == "kept":
        lock = client.lock(NAME, ttl=TTL)
        # The proxy shows a loss, but only the Lock can keep the guard alive.
        work(weakref.proxy(lock.acquire()))
        lock.release()
    else:
        with block(client) as guard:
            work(guard)


def contend(client):
    if settings.stop == "close":
        threading.Thread(target=lambda: (wait_for_stop(), client.close()), daemon=True).start()
    note("ready")
    while True:
        with outcome():
            hold(client)
        if IS_RUN or is_stopping():
            return
        time.sleep(5 * PAUSE)


async def work_async(guard):
    if RECIPE == "run-thread":
        return await asyncio.to_thread(work, guard)
    remaining = steps(guard)
    try:
        for writes in remaining:
            if writes:
                with suppress(*IGNORED):
                    note("wrote", (await guard.put("fenced", "")).revision)
            await asyncio.sleep(PAUSE)
    except asyncio.CancelledError:
        # The cleanup is work too.
        for _ in remaining:
            await asyncio.sleep(PAUSE)
        raise


async def hold_async(client):
    if IS_RUN:
        await client.election(NAME, ttl=TTL).run(work_async)
    elif RECIPE == "once":
        await client.run_once(NAME, 2e9, work_async, ttl=TTL)
    elif RECIPE == "kept":
        lock = client.lock(NAME, ttl=TTL)
        await work_async(weakref.proxy(await lock.acquire()))
        await lock.release()
    else:
        async with block(client) as guard:
            await work_async(guard)


async def contend_async(client):
    async def close():
        while not is_stopping():
            await asyncio.sleep(PAUSE)
        await client.close()

    loop, tasks = asyncio.get_running_loop(), []
    if settings.stop == "close":
        tasks.append(loop.create_task(close()))
    if settings.stop == "close-in-handler":
        loop.add_signal_handler(signal.SIGTERM, lambda: tasks.append(loop.create_task(close())))
    note("ready")
    while True:
        with outcome():
            await hold_async(client)
        if IS_RUN or is_stopping():
            return
        await asyncio.sleep(5 * PAUSE)
