"""Runs a whole pytest suite in a sandbox. A suite asks for it with `addopts = -p quorate_server.pytest_sandbox`."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .sandbox import Sandbox

# At import, because conftest.py and the hooks of other plugins, such as pytest-django, may import the application.
_sandbox = Sandbox()


@pytest.hookimpl(trylast=True)
def pytest_unconfigure() -> None:
    _sandbox.stop()


@pytest.fixture(scope="session")
def quorate_sandbox() -> Sandbox:
    """The stand-in for the application's cluster. What a test changes in it is undone after that test."""
    return _sandbox


@pytest.fixture(autouse=True)
def _quorate_isolation() -> Iterator[None]:
    _sandbox.checkpoint()
    yield
    _sandbox.reset()
