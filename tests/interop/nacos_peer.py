"""A member, and the running Nacos 2 without a login that QUORATE_TEST_NACOS=HOST:PORT names."""

import os
import types

import pytest
from migration_support import cluster


@pytest.fixture(scope="module")
def both(module_servers):
    """Each has the address `nacos`."""
    address = os.environ.get("QUORATE_TEST_NACOS")
    if not address:
        pytest.skip("Missing: a running Nacos at QUORATE_TEST_NACOS=HOST:PORT")
    return cluster(module_servers, 1)[0], types.SimpleNamespace(nacos=address)
