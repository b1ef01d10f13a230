"""A current version that programs reject: its publisher is told, and new programs still start."""

import json
import os

import pytest
import quorate
from documents_support import KEY, await_listeners, config, key_flags, publish, shown
from servers import QUORATE, run, until


def check(values):
    int(values["limit"])


def started(server, name, **options):
    """The values that a new program gets, and the version that it rejects."""
    with quorate.Client(server.client, cache_dir="off", **options) as client:
        opened = client.config(name, document=True, validator=check)
        return dict(opened.snapshot()), opened.rejection and opened.rejection.revision


@pytest.fixture
def server(servers):
    return servers.start("serve", *key_flags(servers, KEY))


def test_the_publisher_is_told_and_a_new_program_gets_what_the_running_ones_have(server):
    publish(server, "a.yaml", "limit: 1")
    with quorate.Client(server.client, cache_dir="off") as client:
        running = client.config("a.yaml", document=True, validator=check)
        await_listeners(server, "a.yaml", 1)
        assert publish(server, "a.yaml", "limit: 2").stderr == ""
        for content in "limit: 7x", "limit: 8x":
            said = publish(server, "a.yaml", content).stderr
            assert "is rejected on " in said and "1 of 1 listeners" in said and "config revert" in said

        late = client.config("a.yaml", document=True, validator=check)
        assert (late["limit"], late.rejection.revision, late.freshness.state) == (b"2", 4, "stale")
        until("both reject it", lambda: shown(server, "status", "a.yaml")["rejected"] == 2)
        publish(server, "a.yaml", "limit: 5", "--wait")
        assert (running["limit"], late["limit"], late.rejection) == (b"5", b"5", None)


def test_a_reverted_version_is_skipped_and_a_parents_mistake_is_undone(server):
    publish(server, "base.yaml", "limit: 1")
    publish(
        server,
        "a.yaml",
        "key: ${secret:s}",
        "--inherit",
        "base.yaml",
        "--secret",
        "s=env:S",
        env=os.environ | {"S": "x"},
    )
    publish(server, "base.yaml", "limit: 7x")
    publish(server, "a.yaml", "pool: 4")
    assert started(server, "a.yaml") == ({"limit": b"1", "key": b"x"}, 2)

    publish(server, "b.yaml", "limit: 7x")
    publish(server, "b.yaml", "limit: 2")
    config(server, "revert", "b.yaml")
    with pytest.raises(quorate.FailedPreconditionError, match="revision 3 are rejected"):
        started(server, "b.yaml")


def test_going_back_is_bounded(server):
    def put(limit):
        body = json.dumps({"content": f"limit: {limit}"})
        assert (
            server.http("/v1/configs/a.yaml", body, method="PUT", headers={"Content-Type": "application/json"})[0]
            == 200
        )

    for limit in [1, *(f"{number}x" for number in range(20))]:
        put(limit)
    assert started(server, "a.yaml") == ({"limit": b"1"}, 21)
    put("x")
    with pytest.raises(quorate.FailedPreconditionError):
        started(server, "a.yaml")


def test_a_watch_without_a_file_starts_with_the_last_version_that_its_command_accepts(server, tmp_path):
    for content in "good: 1", "good: 2", "bad: 3":
        publish(server, "a.yaml", content)
    watch = QUORATE, "config", "watch", "a.yaml", tmp_path / "out", "--once", "--endpoints", server.url, "--"
    assert run(*watch, "false", check=False).returncode == 1 and not (tmp_path / "out").exists()
    assert "earlier version 2" in run(*watch, "grep", "-q", "good", tmp_path / "out").stderr
    assert (tmp_path / "out").read_text() == "good: 2"
