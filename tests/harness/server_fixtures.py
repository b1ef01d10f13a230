"""The pytest plugin of every suite: fixtures that own the processes which tests start."""

import os
import signal

import pytest
from servers import SMALL_LOG, Servers

pytest_plugins = ["observed_inputs"]
#: Seconds between the interruptions of a test that has exceeded its time limit.
INTERRUPT_INTERVAL = 30


def pytest_configure():
    # For the servers that tests run as plain commands.
    os.environ.update(SMALL_LOG)
    # As in the Makefile.
    os.environ["QUORATE_CACHE_DIR"] = "off"


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer():
    """Repeats pytest-timeout's alarm: an interrupted test can block again, as when it joins a thread that hangs."""
    result = yield
    if remaining := signal.getitimer(signal.ITIMER_REAL)[0]:
        signal.setitimer(signal.ITIMER_REAL, remaining, INTERRUPT_INTERVAL)
    return result


@pytest.fixture
def servers(tmp_path):
    with Servers(tmp_path) as owner:
        yield owner


@pytest.fixture(scope="module")
def module_servers(tmp_path_factory):
    """For servers that the tests of one file share."""
    with Servers(tmp_path_factory.mktemp("servers")) as owner:
        yield owner


@pytest.fixture(scope="session")
def session_servers(tmp_path_factory):
    """For servers that all tests of a suite share."""
    with Servers(tmp_path_factory.mktemp("servers")) as owner:
        yield owner
