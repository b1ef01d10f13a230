"""A real server for the tests, and programs that use it."""

from __future__ import annotations

import itertools
import socket
from collections.abc import Callable, Iterator

import pytest
import quorate
from child_program import Program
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
