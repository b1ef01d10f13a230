"""Fixtures that own the processes which tests start."""

import pytest
from servers import Servers


@pytest.fixture
def servers(tmp_path):
    with Servers(tmp_path) as owner:
        yield owner


@pytest.fixture(scope="module")
def module_servers(tmp_path_factory):
    """For servers that the tests of one file share."""
    with Servers(tmp_path_factory.mktemp("servers")) as owner:
        yield owner
