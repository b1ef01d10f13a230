"""A real server for the tests, and programs that use it."""

from __future__ import annotations

import itertools
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest
import quorate
from servers import Server, Servers

_numbers = itertools.count()


@pytest.fixture(scope="session")
def server(session_servers: Servers) -> Server:
    """The server all tests share; they keep apart by names."""
    return session_servers.start("serve")


@pytest.fixture
def own_server(servers: Servers) -> Server:
    """A server to be killed by the test."""
    return servers.start("serve")


@pytest.fixture
def client(server: Server) -> Iterator[quorate.Client]:
    with quorate.Client(server.client) as client:
        yield client


@pytest.fixture
def name() -> str:
    """A name no other test uses."""
    return f"test-{next(_numbers)}"


@pytest.fixture
def nowhere() -> Iterator[str]:
    """An address at which nobody answers: bound, but not listening."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


#: As from a terminal: a shell starts jobs in the background with Ctrl-C ignored, and they pass it on.
FROM_TERMINAL = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"


class Program:
    """A Python program, run as a process; it says lines and is told lines."""

    def __init__(self, code: str, *arguments: str) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-c", FROM_TERMINAL + code, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def line(self) -> str:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line:
            _, errors = self.process.communicate(timeout=40)
            raise AssertionError(f"the program ended: {errors}")
        return line.strip()

    def end(self, within: float = 40) -> tuple[int, str, str]:
        """Its exit code, and what else it said on both streams."""
        output, errors = self.process.communicate(timeout=within)
        return self.process.returncode, output, errors


@pytest.fixture
def program() -> Iterator[Callable[..., Program]]:
    programs: list[Program] = []

    def run(code: str, *arguments: str) -> Program:
        programs.append(Program(code, *arguments))
        return programs[-1]

    yield run
    for program in programs:
        if program.process.poll() is None:
            program.process.kill()
        program.process.communicate()
