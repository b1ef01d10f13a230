"""Live configuration in a Python program: its log, and values as Windows tools write them."""

import subprocess
import sys

import pytest
import quorate


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


def test_a_json_value_may_start_with_a_byte_order_mark(server):
    with quorate.Client(server.client) as client:
        client.put("marked/a", "\ufeff[1]")
        with client.config("marked", json=True, timeout=60) as config:
            assert config["a"] == [1]


def test_closing_the_client_does_not_warn_about_its_configurations(server):
    program = """
import logging, sys, quorate
logging.basicConfig()
for _ in range(20):
    with quorate.Client(sys.argv[1]) as client:
        configs = [client.config("quiet", timeout=60) for _ in range(5)]
"""
    done = subprocess.run([sys.executable, "-c", program, server.client], capture_output=True, text=True, check=True)
    assert "closed" not in done.stderr
