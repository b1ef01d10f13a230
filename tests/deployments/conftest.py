"""The seed, the cluster, and the table at the end of a run."""

import os
import random

import pytest
from shop import Shop
from table import Table

SEED = os.environ.get("SEED") or "1"
TABLE = Table()


@pytest.fixture
def draw(request):
    """A generator for each test, so that a test draws the same when it runs alone."""
    return random.Random(f"{SEED} {request.node.name}")


@pytest.fixture
def shop(servers):
    return Shop(servers)


@pytest.fixture
def table():
    return TABLE


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    try:
        return (yield)
    except Exception as error:
        error.add_note(f"Repeat with: make verify-deployments SEED={SEED} DEPLOYMENTS='-k {item.name}'")
        raise


def pytest_terminal_summary(terminalreporter):
    if not TABLE.calls and not TABLE.costs:
        return
    terminalreporter.section(f"deployments, SEED={SEED}")
    for line in TABLE.lines():
        terminalreporter.line(line)
