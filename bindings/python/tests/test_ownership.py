"""Handles that are dropped, kept, or released by a call that is cancelled."""

import asyncio
import contextlib
import linecache
import warnings
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import quorate
from child_program import Program
from quorate import AsyncClient, Client
from servers import Server, until


def keys(client: Client, name: str) -> int:
    return client.range(f"{name}/", count_only=True).count


def until_released(client: Client, name: str) -> None:
    until("the keys are gone", lambda: not keys(client, name))
    for event in client.watch_service(name):
        if not event.view.instances:
            return


def assert_warned(caught: pytest.WarningsRecorder, *calls: str) -> None:
    dropped = [one for one in caught if one.category is quorate.DroppedHandleWarning]
    assert len(dropped) == len(calls)
    for warning, call in zip(dropped, calls, strict=True):
        assert warning.filename == __file__
        assert call in linecache.getline(__file__, warning.lineno)
        assert "keep=False" in str(warning.message)


def test_a_handle_that_is_not_kept_is_released_with_a_warning(client: Client, name: str) -> None:
    with pytest.warns(RuntimeWarning) as caught:
        client.lock(f"{name}/a").acquire(keep=False)
        client.try_lock(f"{name}/b", keep=False)
        client.election(f"{name}/c").campaign("x", keep=False)
        client.put(f"{name}/d", "", lease=client.lease(30, keep=False))
        client.register(name, "10.0.0.1:80", keep=False)
    assert_warned(caught, ".acquire(", ".try_lock(", ".campaign(", ".lease(", ".register(")
    until_released(client, name)


def test_asyncio_warns_too(server: Server, client: Client, name: str) -> None:
    async def main() -> None:
        async with AsyncClient(server.client) as other:
            await other.lock(f"{name}/a").acquire(keep=False)
            await other.try_lock(f"{name}/b", keep=False)
            await other.election(f"{name}/c").campaign("x", keep=False)
            await other.put(f"{name}/d", "", lease=await other.lease(30, keep=False))
            await other.register(name, "10.0.0.1:80", keep=False)
            await asyncio.to_thread(until_released, client, name)

    with pytest.warns(RuntimeWarning) as caught:
        asyncio.run(main())
    assert_warned(caught, ".acquire(", ".try_lock(", ".campaign(", ".lease(", ".register(")


def test_the_warning_is_shown_by_default_once_per_line_and_not_at_exit(
    program: Callable[..., Program], server: Server, client: Client, name: str
) -> None:
    code = """
import sys, quorate
address, name = sys.argv[1:]
client = quorate.Client(address)
for n in range(3):
    client.lock(f"{name}/{n}").acquire(keep=False)
guard = client.lock(f"{name}/variable").acquire(keep=False)
quorate.Client(address).lock(f"{name}/kept").acquire()
"""
    status, _, errors = program(code, server.client, name).end()
    assert status == 0
    assert errors.startswith("<string>:7: DroppedHandleWarning: the lock was released")
    assert errors.count("Warning") == 1


def test_a_handle_that_holds_nothing_is_dropped_silently(server: Server, name: str) -> None:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        with Client(server.client) as client:
            client.lock(name).acquire(keep=False).unlock()
            with client.lease(30), client.register(name, "10.0.0.1:80"):
                pass
            lost = client.lock(name).acquire(keep=False).lost
            client.delete(f"{name}/", prefix=True)
            assert lost.wait()
            del lost
            handles = [client.lease(30, keep=False), client.register(name, "10.0.0.1:80", keep=False)]
        handles.clear()
    assert [one for one in caught if one.filename == __file__] == []


def test_handles_without_a_variable_last_until_the_client_closes(server: Server, client: Client, name: str) -> None:
    def assert_held() -> None:
        assert keys(client, name) == 4
        with Client(server.client) as fresh:
            assert len(fresh.discover(name).instances) == 1

    async def main() -> None:
        async with AsyncClient(server.client) as other:
            await other.register(name, "10.0.0.1:80")
            await other.lock(f"{name}/a").acquire()
            await other.try_lock(f"{name}/b")
            await other.election(f"{name}/c").campaign("x")
            await other.put(f"{name}/d", "", lease=await other.lease(30))
            assert_held()

    with Client(server.client) as other:
        other.register(name, "10.0.0.1:80")
        other.lock(f"{name}/a").acquire()
        other.try_lock(f"{name}/b")
        other.election(f"{name}/c").campaign("x")
        other.put(f"{name}/d", "", lease=other.lease(30))
        assert_held()
    until_released(client, name)
    asyncio.run(main())
    until_released(client, name)


def test_release(server: Server, client: Client, name: str) -> None:
    lock = client.lock(name, timeout=0)
    lock.acquire()
    with pytest.raises(quorate.QuorateTimeoutError):
        lock.acquire()
    lock.release()
    assert keys(client, name) == 0
    with pytest.raises(quorate.FailedPreconditionError, match="acquire"):
        lock.release()

    async def main() -> None:
        async with AsyncClient(server.client) as other:
            lock = other.lock(name)
            await asyncio.create_task(lock.acquire())
            await lock.release()
            assert keys(client, name) == 0

    asyncio.run(main())


def test_release_after_a_loss_leaves_the_next_holder_alone(client: Client, name: str) -> None:
    lock = client.lock(name)
    lost = lock.acquire().lost
    client.delete(f"{name}/", prefix=True)
    assert lost.wait()
    with ThreadPoolExecutor(1) as successor:
        successor.submit(lock.acquire).result()
        with pytest.raises(quorate.LockLostError):
            lock.release()
        assert keys(client, name) == 1
        successor.submit(lock.release).result()
    assert keys(client, name) == 0


def test_a_cancelled_release_takes_effect(server: Server, client: Client, name: str) -> None:
    async def main() -> None:
        async with AsyncClient(server.client) as other:
            releases: list[Any] = []
            for n in range(10):
                lease = await other.lease(30)
                await other.put(f"{name}/key-{n}", "", lease=lease)
                releases += [
                    lease.revoke,
                    (await other.lock(f"{name}/lock-{n}").acquire()).unlock,
                    (await other.election(f"{name}/election-{n}").campaign("x")).resign,
                    (await other.register(name, f"10.0.0.1:{80 + n}")).deregister,
                ]
            for release in releases:
                task = asyncio.create_task(release())
                await asyncio.sleep(0)
                task.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await task
            until_released(client, name)

    asyncio.run(main())


def test_an_address_that_cannot_be_called_is_reported_at_its_line(client: Client, name: str) -> None:
    with pytest.warns(RuntimeWarning, match="is registered at") as caught:
        client.register(name, "10.0.0.1:0").deregister()
    assert [one.filename for one in caught] == [__file__]
    with client.register(name, 8080) as registration:
        assert registration.address == "127.0.0.1:8080"


def test_a_handle_takes_times_as_text(client: Client, name: str) -> None:
    with client.lock(name) as guard:
        assert not guard.lost.wait("1ms")
