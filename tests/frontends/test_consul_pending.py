"""Consul changes that were acknowledged without a quorum outlast a restart of their member."""

import json
import os

from consul_support import agents
from servers import TIMEOUT, until

FLAGS = ("--registry-warm-up", "1s", "--bcrypt-cost", "4")


def stored(agent, *flags, **options):
    """The address of each stored registration, by its ID."""
    flags = ("--output", "json", "--request-timeout", TIMEOUT, *flags)
    listed = json.loads(agent.server.quorate("persistent", "list", *flags, **options).stdout)
    return {one["id"]: one["address"] for one in listed}


def pending(agent):
    return sorted(agent.server.data.glob("consul-pending/*"))


def isolate(agent, *others):
    for other in others:
        other.server.kill()
    until("the quorum is lost", lambda: agent.get("status/leader") == "")


def register(agent, name, port=1, **options):
    return agent.register({"Name": "web", "ID": name, "Port": port}, **options)


def test_changes_are_served_after_a_restart_and_stored_when_the_quorum_returns(servers):
    one, two, three = agents(servers, 3, *FLAGS)
    for name in ("moved", "gone", "returned", "replaced"):
        register(one, name)
    isolate(one, two, three)

    (one.server.data / "consul-pending").write_text("a file, where the directory belongs")
    assert "disk" in register(one, "unsaved", expect=503)
    (one.server.data / "consul-pending").unlink()
    for name in ("new", "moved", "replaced", "undone"):
        register(one, name, 2)
    one.register({"Name": "web", "ID": "ttl", "Port": 2, "Check": {"TTL": "10m"}})
    for name in ("gone", "returned", "undone"):
        one.put(f"service/deregister/{name}")
    one.put("service/maintenance/moved?enable=true")

    one.server.kill()
    one.server.start()
    one.until("web", {"new": "passing", "moved": "critical", "replaced": "passing", "ttl": "critical"})
    one.put("check/pass/service:ttl")

    def up():
        instances = json.loads(one.server.http("/v1/services/web")[1])["instances"]
        return {instance["id"] for instance in instances if instance["status"] == "up"}

    until("the SDKs see them", lambda: up() == {"new", "replaced", "ttl"})

    # Later registrations through the majority win. The member needs no Consul listener to store the rest.
    one.server.kill()
    two.server.start()
    three.server.start().wait()
    for name in ("returned", "replaced"):
        until("it is stored", lambda name=name: register(three, name, 3) == "" and ":3" in stored(three)[name])
    at = one.server.command.index("--listen-consul")
    del one.server.command[at : at + 2]
    one.server.start()
    one.server.until("the files are gone", lambda: pending(one) == [])
    ports = {"new": 2, "moved": 2, "ttl": 2, "returned": 3, "replaced": 3}
    assert stored(two) == {name: f"127.0.0.1:{port}" for name, port in ports.items()}
    until("it is in maintenance mode", lambda: (two.statuses("web") or {}).get("moved") == "critical")


def test_changes_keep_their_users_and_outlast_a_catalog_that_is_behind(servers):
    one, two, three = agents(servers, 3, *FLAGS)
    for command in ["role add web", "role grant-service web register web", "user add root"]:
        one.server.quorate(*command.split(), stdin="password\n")
    for user in ("kept", "deleted"):
        one.server.quorate("user", "add", user, stdin="password\n")
        one.server.quorate("user", "grant-role", user, "web")
    register(one, "gone")
    one.server.quorate("auth", "enable")
    kept, deleted = ({"X_Consul_Token": f"{user}:password"} for user in ("kept", "deleted"))
    as_root = {"env": os.environ | {"QUORATE_PASSWORD": "password"}}

    # The third member misses these registrations, as one does that loses the end of its log in a power failure.
    three.server.kill()
    for name in ("gone", "moved"):
        until("it is stored", lambda name=name: register(one, name, 2, **kept) == "" and pending(one) == [])
    isolate(one, two)
    one.put("service/deregister/gone", **kept)
    register(one, "moved", 3, **kept)
    register(one, "forbidden", **deleted)
    assert not any(b"password" in file.read_bytes() for file in pending(one))
    one.server.kill()
    (one.server.data / "consul-pending").rename(three.server.data / "consul-pending")

    one.server.start()
    two.server.start().wait()
    two.server.quorate("user", "delete", "deleted", "--user", "root", "--request-timeout", TIMEOUT, **as_root)
    three.server.start()
    three.server.until("the files are gone", lambda: pending(three) == [])
    assert stored(two, "--user", "root", **as_root) == {"moved": "127.0.0.1:3"}
    assert "undoing a Consul change" in three.server.output()
