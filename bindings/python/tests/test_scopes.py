"""A guard with a block stays held until the block's work has ended, also in threads and child processes."""

import asyncio
import contextvars
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import pytest
import quorate
import uvloop
from quorate import AsyncClient, Client, LockLostError
from servers import until

TTL = 2
#: Works until its file is gone, and writes more than a pipe holds before it ends.
CHILD = """
import os, sys, time
open(sys.argv[1], "w").close()
while os.path.exists(sys.argv[1]):
    time.sleep(0.02)
print("x" * 10**6)
"""


def assert_taken_beyond_its_ttl(client, name):
    with pytest.raises(quorate.QuorateTimeoutError):
        client.lock(name, timeout=TTL + 2).acquire()


def work(path):
    Path(path).touch()
    while os.path.exists(path):
        time.sleep(0.02)


def test_a_block_is_renewed_after_an_outage_and_completes_nothing(own_server):
    with Client(own_server.client) as client:
        with pytest.raises(LockLostError), client.once("job", 2e9, ttl=TTL).acquire() as run:
            own_server.kill()
            assert run.lost.wait(30)
            # In an empty context, because a child process of the block would delay the release.
            contextvars.Context().run(own_server.start).wait()
            with pytest.raises(quorate.QuorateTimeoutError, match="neither acquired"):
                client.once("job", 2e9, timeout=TTL + 4).acquire()
            assert run.is_lost
        assert client.run_once("job", 2e9, lambda _: None, timeout=30)


def test_a_block_is_renewed_after_a_close_elsewhere_but_not_beyond_its_limit(server, client, name):
    holder = Client(server.client)
    with pytest.raises(LockLostError), holder.lock(name, ttl=TTL, limits=quorate.HoldLimits(max_hold=TTL + 3)):
        threading.Thread(target=holder.close).start()
        assert_taken_beyond_its_ttl(client, name)
        client.lock(name, timeout=30).acquire().unlock()


async def in_process_pool(path):
    pool = ProcessPoolExecutor(1, get_context("fork"))
    try:
        await asyncio.get_running_loop().run_in_executor(pool, work, path)
    finally:
        pool.shutdown(wait=False)


async def in_child_process(path):
    child = await asyncio.create_subprocess_exec(sys.executable, "-c", CHILD, path, stdout=subprocess.PIPE)
    await child.communicate()


@pytest.mark.parametrize(
    ("hand_over", "run"),
    [(in_process_pool, asyncio.run), (in_child_process, asyncio.run), (in_child_process, uvloop.run)],
    ids=["pool", "child", "uvloop"],
)
def test_awaited_work_keeps_the_leadership_and_delays_the_next_turn(server, client, name, tmp_path, hand_over, run):
    path, turns = tmp_path / "working", []

    async def job(_):
        turns.append(path.exists())
        if len(turns) == 1:
            await hand_over(str(path))

    async def main():
        election = AsyncClient(server.client).election(name, ttl=TTL)
        leading = asyncio.create_task(election.run(job))
        await asyncio.to_thread(until, "the work has begun", path.exists)
        leading.cancel()
        await asyncio.to_thread(assert_taken_beyond_its_ttl, client, name)
        path.unlink()
        await asyncio.wait_for(election.run(job), 30)

    run(main())
    assert turns == [False, False]


def test_work_for_the_whole_program_delays_the_next_turn_by_a_ttl_at_most(server, client, name):
    done, turns, helpers = threading.Event(), [], []

    async def job(leadership):
        turns.append(time.monotonic())
        if len(turns) == 1:
            helpers.append(asyncio.create_task(asyncio.to_thread(done.wait)))
            helpers.append(child := await asyncio.create_subprocess_exec("cat", stdin=subprocess.PIPE))
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(child.wait(), 0.01)
            client.delete(leadership.key)
            await asyncio.Event().wait()

    async def main():
        try:
            await asyncio.wait_for(AsyncClient(server.client).election(name, ttl=TTL).run(job), 30)
        finally:
            done.set()
            await helpers[1].communicate(b"")
            helpers[1].stdin.close()

    asyncio.run(main())
    assert turns[1] - turns[0] >= TTL


@pytest.mark.parametrize("kind", ["thread", "child", "multiprocessing"])
def test_a_failed_block_waits_for_what_it_has_started(client, name, tmp_path, kind):
    path = tmp_path / "working"
    with ThreadPoolExecutor(1) as pool:
        with pytest.raises(KeyError), client.lock(name, ttl=600) as guard:
            if kind == "thread":
                pool.submit(work, path)
            elif kind == "child":
                child = subprocess.Popen([sys.executable, "-c", CHILD, path], stdout=subprocess.DEVNULL)
            else:
                get_context("fork").Process(target=work, args=[path]).start()
            until("the work has begun", path.exists)
            raise KeyError
        is_held = client.get(guard.key)
        path.unlink()
        assert is_held and guard.is_lost
        until("the lock is free", lambda: not client.get(guard.key))
        assert kind != "child" or child.wait() == 0


def test_a_block_that_succeeds_leaves_its_background_work_running(client, name):
    done = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        with client.lock(name, ttl=600) as guard:
            pool.submit(done.wait)
        is_held = client.get(guard.key)
        done.set()
    assert not is_held


@pytest.mark.parametrize("ending", ["sys.exit()", "signal.raise_signal(signal.SIGTERM)"])
def test_an_exit_leaves_the_guard_of_a_running_child_to_expire(server, client, name, program, tmp_path, ending):
    source = f"""
import contextlib, os, subprocess, sys, quorate
os.environ["QUORATE_TEST_CLOSE_TIMEOUT_SECONDS"] = "600"
client = quorate.Client(sys.argv[1])
idle = client.lock(sys.argv[2] + "-idle", ttl=600).acquire()
with contextlib.suppress(KeyError), client.lock(sys.argv[2], ttl=600):
    subprocess.Popen([sys.executable, "-c", *sys.argv[3:]], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    raise KeyError
{ending}
"""
    path = tmp_path / "working"
    program(source, server.client, name, CHILD, str(path)).end()
    until("the child works", path.exists)
    path.unlink()
    assert [client.range(f"{lock}/").count for lock in (name, f"{name}-idle")] == [1, 0]
