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


@pytest.mark.parametrize(
    ("service", "content", "reason"),
    [("failing", "failures: 3", "fail|eject"), ("slow", "latency: 0.05", "too many slow")],
)
def test_calls_pass_a_good_version_and_take_back_one_that_fails_or_is_slow(server, service, content, reason):
    """Each fault has its own fleet: a caller avoids an instance that has failed, and would not try its next version."""
    publish(server, f"{service}.yaml", "n: 1")
    with Fleet([server], service, 4) as fleet:
        fleet.keep_calling()
        until("calls are reported", lambda: '"calls":0' not in server.http(f"/v1/traffic/{service}")[1])
        passed = publish(server, fleet.name, "n: 2", "--steps", "50", "--min-calls", 20, "--hold", "1s", "--wait")
        assert "passed at 50%" in passed.stdout and len(fleet.having(2)) == 4
        # A step that holds for an hour cannot pass before the first calls are reported.
        code, message = failure(publish(server, fleet.name, content, "--hold", "1h", "--wait", check=False))
        assert code == 11 and any(word in message for word in reason.split("|")), message
        await_listeners(server, fleet.name, 4)


def test_a_rejection_takes_a_version_back_and_its_content_is_warned_of(server):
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
        again = publish(server, fleet.name, "n: -1", "--draft").stderr
        assert "version 2 had the same content, and was rolled back: a listener" in again
    assert [one["state"] for one in shown(server, "versions", fleet.name)] == ["draft", "withdrawn", "current"]


def checks(server, name):
    evidence = shown(server, "status", name)["document"]["release"]["rollout"]["evidence"]
    return {one["name"]: one["state"] for one in evidence["checks"]}


def test_an_instance_that_goes_down_in_the_last_step_takes_a_version_back(server):
    publish(server, "last.yaml", "down: []")
    with Fleet([server], "last", 2) as fleet:
        for address, instance in fleet.instances.items():
            live = fleet.configs[address]
            instance.check(lambda address=address, live=live: address not in live["down"], interval=0.05)
        publish(server, fleet.name, "down: [nobody]", "--steps", 50, "--paused")
        await_listeners(server, fleet.name, 1)
        [other] = fleet.having(1)
        config(server, "abort", fleet.name)
        done = publish(server, fleet.name, f"down: ['{other}']", "--steps", 50, "--hold", "2s", "--wait", check=False)
        assert (done.returncode, "gone down once" in done.stderr) == (11, True), done.stderr
        assert "100%\tpassed at 50%" in done.stdout and "not checked: served calls" in done.stdout
        assert checks(server, fleet.name).items() >= {"health": "failed", "made_calls": "not_checked"}.items()
        assert "Check:    health: failed: chosen listeners" in config(server, "status", fleet.name).stdout


def test_a_crash_takes_a_version_back_and_an_orderly_stop_pauses_it(server, servers):
    program = (
        "import os, sys, quorate\n"
        "with quorate.Client(sys.argv[1]) as client:\n"
        "    for values in client.config('ends.yaml', document=True).changes():\n"
        "        if values['end'] == b'crash': os._exit(1)\n"
        "        if values['end'] == b'stop' and not os.path.exists('stopped'): break\n"
        "open('stopped', 'w')"
    )
    publish(server, "ends.yaml", "end: never")
    for number in range(4):
        servers.spawn(f"ends{number}", sys.executable, "-c", program, server.client)
    await_listeners(server, "ends.yaml", 4)
    plan = ("--steps", 10, "--hold", "1s", "--max-wait", "6s", "--wait")
    paused = publish(server, "ends.yaml", "end: stop", *plan, check=False)
    assert "no verdict" in paused.stdout and "chose more listeners" not in paused.stdout
    passed = config(server, "resume", "ends.yaml", "--wait").stdout
    assert "chose more listeners" in passed and "in force at 3 of 3" in passed
    code, message = failure(publish(server, "ends.yaml", "end: crash", "--wait", "--hold", "1h", check=False))
    assert (code, "have crashed once" in message) == (11, True), message


def test_without_a_sibling_served_and_made_calls_are_compared_with_those_before(server):
    publish(server, "alone.yaml", "n: 1")
    publish(server, "caller.yaml", "n: 1")
    with Fleet([server], "alone", 1) as fleet:
        caller = fleet.keep_calling("caller.yaml")
        await_listeners(server, "caller.yaml", 1)
        for name, check in ("caller.yaml", "made_calls"), (fleet.name, "served_calls"):
            enough = caller.calls + 600
            until("there are calls to compare with", lambda enough=enough: caller.calls > enough)
            code, message = failure(publish(server, name, "failures: 7", "--hold", "2s", "--wait", check=False))
            assert (code, "before the release" in message) == (11, True), message
            assert checks(server, name)[check] == "failed"


def test_a_request_for_other_steps_is_no_success_and_a_release_does_not_block_a_directory(server, tmp_path):
    def push(*flags):
        return config(server, "push", tmp_path, *flags, check=False)

    (busy := tmp_path / "busy.yaml").write_text("n: 1")
    (free := tmp_path / "nginx.conf").write_text("one")
    assert push().returncode == 0
    with Fleet([server], "busy", 2):
        free.write_text("two")
        assert "no steps, because it has no listener" in push("--steps", 50, "--hold", "1h").stderr
        publish(server, busy.name, "n: 2", "--steps", 50, "--hold", "1h")
        assert "unchanged" in publish(server, busy.name, "n: 2", "--steps", 50, "--hold", "1h").stdout
        for flags in (), ("--steps", 100), ("--select", "zone=zone-1"):
            assert "being released" in failure(publish(server, busy.name, "n: 2", *flags, check=False))[1]
        for content, text, code in ("n: 2", "three", 0), ("n: 1", "four", 0), ("n: 3", "five", 1):
            busy.write_text(content)
            free.write_text(text)
            assert push().returncode == code
        assert config(server, "get", free.name).stdout == "four"
        assert (push("--skip-busy").returncode, config(server, "get", free.name).stdout) == (8, "five")

        config(server, "abort", busy.name)
        config(server, "pull", tmp_path / "pulled")
        for content in "n: 4", "n: 5":
            (tmp_path / "pulled" / busy.name).write_text(content)
            config(server, "push", tmp_path / "pulled", "--steps", 50, "--hold", "1h")
            config(server, "abort", busy.name)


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
