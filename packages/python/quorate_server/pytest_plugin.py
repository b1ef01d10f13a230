"""The pytest fixtures. pytest loads this module in every run, so it has no hooks and imports the SDK only on use."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from . import Server

if TYPE_CHECKING:
    import quorate


@pytest.fixture
def quorate_server() -> Iterator[Server]:
    """A new, empty Quorate server for this test. Its address is `quorate_server.endpoint`."""
    with Server() as server:
        yield server
    # pytest shows it if the test has failed.
    print(server.log(), end="", file=sys.stderr)


@pytest.fixture
def quorate_client(quorate_server: Server) -> Iterator[quorate.Client]:
    """A `quorate.Client` of `quorate_server`. Needs the distribution quorate-sdk."""
    import quorate

    # The empty options keep credentials for a real cluster, in QUORATE_* variables, out of it.
    with quorate.Client(
        quorate_server.endpoint, credentials="", tls_server_name="", user="", cache_dir="off"
    ) as client:
        yield client
