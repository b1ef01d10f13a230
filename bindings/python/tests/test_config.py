"""What is particular to Python in live configuration: decoded values, validators, the thread, and forks."""

import asyncio
import copy
import json
import pickle
import threading

import pytest
import quorate
from quorate import AsyncClient
from servers import until
from test_fork import in_child

DOCUMENT = {"hosts": ["a", {"port": 1}], "big": 2**70, "none": None}


def threads():
    return {thread for thread in threading.enumerate() if thread.name == "quorate-config"}


def test_values_are_read_only_json(client, name):
    client.put(f"{name}/db", json.dumps(DOCUMENT))
    with client.config(name, json=True) as config:
        db = config["db"]
        assert db == DOCUMENT and json.loads(json.dumps(config.snapshot())) == {"db": DOCUMENT}
        changes = [
            config.snapshot().clear,
            lambda: db.update(big=1),
            lambda: db["hosts"].append("b"),
            lambda: db["hosts"][1].pop("port"),
        ]
        for change in changes:
            with pytest.raises(TypeError, match="read-only"):
                change()
        for duplicate in (copy.deepcopy(config.snapshot()), pickle.loads(pickle.dumps(config.snapshot()))):
            duplicate["db"]["hosts"][1]["port"] = 2
        assert db == DOCUMENT
        assert ("db" in config, "other" in config, config.get("other", 7)) == (True, False, 7)
        with pytest.raises(KeyError):
            config["other"]


def test_only_changed_values_are_decoded_again(client, name):
    client.put(f"{name}/same", "[1]")
    with client.config(name, json=True) as config:
        changes = config.changes()
        first = next(changes)
        revision = client.put(f"{name}/new", "2").revision
        second = next(changes)
        assert (first, second) == ({"same": [1]}, {"new": 2, "same": [1]})
        assert second["same"] is first["same"] and second.revision >= revision
    assert list(changes) == []


@pytest.mark.parametrize(
    "validator, message",
    [
        (lambda values: int(values["port"]), "ValueError: invalid literal"),
        (lambda values: values["port"].isdigit(), "the validator returned False"),
    ],
)
def test_a_validator_keeps_the_last_good_values(client, name, validator, message):
    client.put(f"{name}/port", "80")
    with client.config(name, validator=validator) as config:
        client.put(f"{name}/port", "eighty")
        until("the value is rejected", lambda: config.rejection)
        assert message in config.rejection.message and config["port"] == b"80"

        with pytest.raises(quorate.FailedPreconditionError, match=message) as caught:
            client.config(name, validator=validator)
        assert isinstance(caught.value.__cause__, ValueError)

        client.put(f"{name}/port", "81")
        until("the value arrives", lambda: config["port"] == b"81")


def test_an_async_validator_is_an_error(client, name):
    async def validator(values):
        return False

    with pytest.raises(TypeError, match="plain function"):
        client.config(name, validator=validator)


def test_the_thread_ends_with_the_last_reference(client, name):
    before = threads()
    changes = client.config(name).changes()
    (thread,) = threads() - before
    assert next(changes) == {}
    client.put(f"{name}/key", "value")
    assert next(changes) == {"key": b"value"}
    del changes
    thread.join()


def test_next_returns_a_snapshot(server, client, name):
    client.put(f"{name}/key", "value")
    with client.config(name) as config:
        changes = config.changes()
        assert changes.next(10) == {"key": b"value"}
        with pytest.raises(quorate.QuorateTimeoutError):
            changes.next(0.01)
    assert changes.next() is None

    async def first():
        async with AsyncClient(server.client) as other, await other.config(name) as config:
            return await config.changes().next(10)

    assert asyncio.run(first()) == {"key": b"value"}


def test_updates_outlast_the_event_loop(server, client, name):
    other = AsyncClient(server.client)

    async def load():
        return await other.config(name)

    async def first_change():
        async with config, other:
            return await anext(config.changes())

    config = asyncio.run(load())
    client.put(f"{name}/key", "value")
    until("the key arrives", lambda: "key" in config)
    assert asyncio.run(first_change()) == {"key": b"value"}
    assert (config["key"], config.freshness.state) == (b"value", "stale")


def test_a_forked_child_reads_current_values(client, name):
    with client.config(name) as config:

        def child():
            with config:
                client.put(f"{name}/key", "first")
                until("the key arrives", lambda: "key" in config)
                client.put(f"{name}/key", "second")
                assert {"key": b"second"} in config.changes()

        in_child(child)
        client.put(f"{name}/other", "value")
        until("the parent's goes on", lambda: "other" in config)


def test_a_forked_child_keeps_the_last_good_values(client, name):
    client.put(f"{name}/key", "1")
    with client.config(name, json=True) as config:
        client.put(f"{name}/key", "{")

        def child():
            assert (config["key"], config.freshness.state) == (1, "stale")
            client.put(f"{name}/key", "2")
            until("the key arrives", lambda: config["key"] == 2)

        in_child(child)


def test_updates_do_not_end_in_silence(program, server, name):
    source = """
import sys, quorate
client = quorate.Client(sys.argv[1])
config = client.config(sys.argv[2], validator=lambda values: sys.exit() if values else None)
client.put(sys.argv[2] + "/key", "value")
list(config.changes())
"""
    assert "stopped updating (SystemExit)" in program(source, server.client, name).end()[2]
