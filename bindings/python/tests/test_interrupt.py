"""Ctrl-C ends every kind of blocking call, and withdraws what it was about."""

import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator

import pytest
from child_program import Program
from servers import Server, until
from quorate import Client

PROGRAM = """
import sys, time, quorate
address, nowhere, name, call = sys.argv[1:]
client = quorate.Client(address)
silent = quorate.Client(nowhere, request_timeout=600, connect_timeout=600)
calls = {
    "lock": lambda: client.lock(name).acquire(),
    "enter": lambda: client.lock(name).__enter__(),
    "campaign": lambda: client.election(name).campaign("me"),
    "watch": lambda: next(client.watch(name)),
    "watch_service": lambda: [None for _ in client.watch_service(name)],
    "observe": lambda: next(client.election("nobody").observe()),
    "lost": lambda: client.try_lock("another").lost.wait(),
    "put": lambda: silent.put(name, "x"),
    "get": lambda: silent.get(name),
    "discover": lambda: silent.discover(name),
    "register": lambda: silent.register(name, "127.0.0.1:1"),
}
client.connected()
try:
    print("calling", flush=True)
    calls[call]()
except KeyboardInterrupt:
    print("interrupted", flush=True)
    sys.stdin.readline()
"""

CALLS = [
    "lock",
    "enter",
    "campaign",
    "watch",
    "watch_service",
    "observe",
    "lost",
    "put",
    "get",
    "discover",
    "register",
]


@pytest.fixture
def silent() -> Iterator[str]:
    """An address that takes connections and never answers."""
    listening = socket.create_server(("127.0.0.1", 0))
    yield f"127.0.0.1:{listening.getsockname()[1]}"
    listening.close()


@pytest.mark.parametrize("call", CALLS)
def test_ctrl_c(
    server: Server,
    client: Client,
    silent: str,
    name: str,
    call: str,
    program: Callable[..., Program],
) -> None:
    contended = call in ("lock", "enter", "campaign")
    with client.lock(name):
        running = program(PROGRAM, server.client, silent, name, call)
        assert running.line() == "calling"
        if contended:
            until("the lock has a waiter", lambda: client.range(f"{name}/", count_only=True).count >= 2)
        else:
            time.sleep(0.3)
        running.process.send_signal(signal.SIGINT)
        assert running.line() == "interrupted"
        # It stands in line no more, although it still runs.
        while client.range(f"{name}/", count_only=True).count > 1:
            assert contended
            time.sleep(0.01)
    assert running.process.poll() is None
    assert running.process.stdin is not None
    running.process.stdin.write("\n")
    code, _, errors = running.end()
    assert code == 0, errors


def test_ctrl_c_ends_asyncio(
    server: Server, client: Client, name: str, program: Callable[..., Program]
) -> None:
    running = program(
        """
import asyncio, sys, quorate
async def main():
    async with quorate.AsyncClient(sys.argv[1]) as client:
        await client.connected()
        print("calling", flush=True)
        async with client.lock(sys.argv[2]):
            print("not reached", flush=True)
try:
    asyncio.run(main())
except KeyboardInterrupt:
    print("interrupted", flush=True)
""",
        server.client,
        name,
    )
    with client.lock(name):
        assert running.line() == "calling"
        until("the lock has a waiter", lambda: client.range(f"{name}/", count_only=True).count >= 2)
        running.process.send_signal(signal.SIGINT)
        assert running.line() == "interrupted"
        code, _, errors = running.end()
        assert code == 0, errors
        assert client.range(f"{name}/", count_only=True).count == 1


def test_a_handler_that_does_not_raise_interrupts_nothing(
    server: Server, client: Client, name: str, program: Callable[..., Program]
) -> None:
    running = program(
        """
import signal, sys, quorate
signal.signal(signal.SIGUSR1, lambda *_: print("handled", flush=True))
with quorate.Client(sys.argv[1]) as client:
    client.connected()
    print("calling", flush=True)
    with client.lock(sys.argv[2]) as guard:
        print("locked", flush=True)
""",
        server.client,
        name,
    )
    with client.lock(name):
        assert running.line() == "calling"
        until("the lock has a waiter", lambda: client.range(f"{name}/", count_only=True).count >= 2)
        running.process.send_signal(signal.SIGUSR1)
        assert running.line() == "handled"
    assert running.line() == "locked"
    assert running.end()[0] == 0


def test_other_threads_run_while_one_blocks(client: Client, name: str) -> None:
    held = client.lock(name).acquire()

    def release() -> None:
        until("the lock has a waiter", lambda: client.range(f"{name}/", count_only=True).count >= 2)
        held.unlock()

    threading.Thread(target=release, daemon=True).start()
    # Comes only if that thread runs meanwhile.
    client.lock(name).acquire().unlock()
