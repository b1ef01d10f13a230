"""Releases in steps: who gets a version, and when the server takes it back."""

import json
import re
import sys

import pytest
from canary import FAST
from documents_support import QUICK, Fleet, await_listeners, config, failure, publish, shown
from servers import until


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FAST)


def test_a_release_keeps_its_listeners_and_an_operator_steers_it(server):
    publish(server, "steered.yaml", "n: 1")
    with Fleet([server], "steered", 5) as fleet:
        assert "none of the 5" in failure(publish(server, fleet.name, "n: 2", "--select", "zone=x", check=False))[1]
        for version, target, port in [
            (2, ("--select", "zone=zone-2"), 2),
            (3, ("--select", "metadata.port=3"), 3),
            (4, ("--address", "127.0.0.1:4"), 4),
        ]:
            publish(server, fleet.name, f"n: {version}", *target, "--paused")
            await_listeners(server, fleet.name, 1)
            assert fleet.having(version) == {f"127.0.0.1:{port}"}
            assert "being released" in failure(publish(server, fleet.name, "n: 9", check=False))[1]
            config(server, "abort", fleet.name)
            await_listeners(server, fleet.name, 5)

        publish(server, fleet.name, "n: 5", "--steps", "40,60", "--hold", "1h")
        await_listeners(server, fleet.name, 2)
        first = fleet.having(5)
        for address in list(fleet.clients):
            fleet.clients[address].close()
            fleet.start(address)
        assert fleet.having(5) == first
        config(server, "promote", fleet.name)
        await_listeners(server, fleet.name, 3)
        assert fleet.having(5) > first
        assert "in force at 5 of 5" in config(server, "promote", fleet.name, "--wait").stdout


def test_calls_pass_a_good_version_and_take_back_one_that_fails_or_is_slow(server):
    publish(server, "called.yaml", "n: 1")
    with Fleet([server], "called", 4) as fleet:
        fleet.keep_calling()
        until("calls are reported", lambda: '"calls":0' not in server.http("/v1/traffic/called")[1])
        # A step that holds for an hour cannot pass before the first calls are reported.
        for content, reason in [("failures: 3", "fail|eject"), ("latency: 0.05", "become slow")]:
            code, message = failure(publish(server, fleet.name, content, "--hold", "1h", "--wait", check=False))
            assert code == 11 and any(word in message for word in reason.split("|")), message
            await_listeners(server, fleet.name, 4)
        passed = publish(server, fleet.name, "n: 2", "--steps", "50", "--min-calls", 20, "--hold", "1s", "--wait")
        assert "passed at 50%" in passed.stdout and len(fleet.having(4)) == 4


def test_a_rejection_or_the_loss_of_the_chosen_listeners_takes_a_version_back(server):
    def check(values):
        if values["n"] < 0:
            raise ValueError("n is negative")

    publish(server, "shared.yaml", "n: 1")
    publish(server, "checked.yaml", "own: 1", "--inherit", "shared.yaml")
    with Fleet([server], "checked", 3, check) as fleet:
        code, message = failure(publish(server, fleet.name, "n: -1", *QUICK, check=False))
        assert code == 11 and "has rejected it: " in message and "n is negative" in message
        assert "a document that inherits it" in failure(publish(server, "shared.yaml", "n: -1", *QUICK, check=False))[1]
        assert "in force at 3 of 3" in publish(server, "shared.yaml", "n: 2", *QUICK).stdout

        publish(server, fleet.name, "n: 3", "--hold", "1h")
        await_listeners(server, fleet.name, 1)
        [chosen] = fleet.having(3)
        fleet.clients[chosen].close()
        assert "have disappeared" in failure(config(server, "status", fleet.name, "--wait", check=False))[1]
    assert [one["state"] for one in shown(server, "versions", fleet.name)] == ["withdrawn", "withdrawn", "current"]


def test_waiting_fails_if_a_version_ends_its_listeners(server, servers):
    publish(server, "fatal.yaml", "n: 1")
    program = (
        "import os, sys, threading, quorate\n"
        "validator = lambda values: None if values['n'] == 1 else os._exit(1)\n"
        "config = quorate.Client(sys.argv[1]).config('fatal.yaml', document=True, json=True, validator=validator)\n"
        "threading.Event().wait()"
    )
    servers.spawn("fatal", sys.executable, "-c", program, server.client)
    await_listeners(server, "fatal.yaml", 1)
    code, message = failure(publish(server, "fatal.yaml", "n: 2", "--wait", check=False))
    assert (code, "0 of the 1 listeners" in message) == (11, True), message


def test_a_rollback_raises_an_alert_until_another_version_is_current(servers):
    def validator(values):
        if values["n"] == 2:
            raise ValueError("a private reason")

    def alerts():
        return [one for one in json.loads(server.http("/v1/alerts")[1])["alerts"] if one["service"] == "app.yaml"]

    server = servers.start("serve", *FAST)
    publish(server, "app.yaml", "n: 1")
    with Fleet([server], "app", 2, validator):
        publish(server, "app.yaml", "n: 2", "--steps", 50)
        until("the alert fires", alerts)
        assert alerts()[0]["name"] == "ReleaseFailed"
        assert "private" not in str(alerts())
        assert re.search(r'release_percent\{.*"app.yaml".*rolled', str(server.http("/metrics")[1]))
        publish(server, "app.yaml", "n: 3")
        until("the alert resolves", lambda: not alerts())
